package handoff

const FoldLarge = foldLarge
