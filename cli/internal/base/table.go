package base

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

const (
	columnGap    = 2
	minWrapWidth = 21 // ids, times and IPv4 addresses stay on one line
	maxCellLines = 4
)

// Rows is the body of a table.
type Rows [][]string

// Add appends a row. A boolean is yes or no; any other cell is as fmt.Sprint has it.
func (r *Rows) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		if b, ok := cell.(bool); ok {
			cell = Mark(b)
		}
		row[i] = fmt.Sprint(cell)
	}
	*r = append(*r, row)
}

// PrintTable prints rows under a header of upper-case words. A pipe gets every cell unchanged.
// On a terminal, cells are escaped, and a table that is too wide first loses its optional
// columns, in the given order, and then wraps its widest cells.
func PrintTable(w io.Writer, header string, rows [][]string, optional ...string) error {
	rows = append([][]string{strings.Fields(header)}, rows...)
	if d, ok := w.(*Display); ok {
		return d.writeRaw(d.renderTable(rows, optional))
	}
	widths := ColumnWidths(rows, utf8.RuneCountInString)
	var out strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			out.WriteString(cell)
			if i < len(row)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]+columnGap-utf8.RuneCountInString(cell)))
			}
		}
		out.WriteByte('\n')
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// ColumnWidths returns the width of the widest cell in each column.
func ColumnWidths(rows [][]string, measure func(string) int) []int {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], measure(cell))
		}
	}
	return widths
}

// tableColumn is a column as a terminal shows it.
type tableColumn struct {
	name         string
	index, width int
}

// renderTable lays out rows, the first of which is the header.
func (d *Display) renderTable(rows [][]string, optional []string) string {
	for _, row := range rows {
		for i, cell := range row {
			row[i] = Printable(cell, "")
		}
	}
	var columns []tableColumn
	for i, w := range ColumnWidths(rows, textWidth) {
		columns = append(columns, tableColumn{cellAt(rows[0], i), i, w})
	}
	limit, _ := d.Size()
	var hidden []string
	if !d.wide {
		columns, hidden = fitColumns(columns, optional, limit)
	}
	var out strings.Builder
	truncated := false
	for i, row := range rows {
		truncated = d.renderRow(&out, columns, row, i == 0) || truncated
	}
	if truncated {
		hidden = append(hidden, "the rest of long cells")
	}
	if len(hidden) > 0 {
		lines, _ := wrapCell("-o wide adds "+strings.Join(hidden, ", "), limit)
		for _, line := range lines {
			out.WriteString(d.paint(styleFaint, line) + "\n")
		}
	}
	return out.String()
}

func cellAt(row []string, i int) string {
	if i < len(row) {
		return row[i]
	}
	return ""
}

// fitColumns hides and narrows columns until they fit limit.
func fitColumns(columns []tableColumn, optional []string, limit int) (kept []tableColumn, hidden []string) {
	fits := func(widest int) bool {
		total := -columnGap
		for _, c := range columns {
			total += min(c.width, widest) + columnGap
		}
		return total <= limit
	}
	hide := func(i int) {
		hidden = append(hidden, columns[i].name)
		columns = slices.Delete(columns, i, i+1)
	}
	for _, name := range optional {
		if i := slices.IndexFunc(columns, func(c tableColumn) bool { return c.name == name }); i >= 0 && !fits(limit) {
			hide(i)
		}
	}
	for len(columns) > 1 && !fits(minWrapWidth) {
		hide(len(columns) - 1)
	}
	widest := limit
	for !fits(widest) {
		widest--
	}
	for i := range columns {
		columns[i].width = min(columns[i].width, widest)
	}
	return columns, hidden
}

// renderRow writes a row, on several lines if cells wrap.
func (d *Display) renderRow(out *strings.Builder, columns []tableColumn, row []string, isHeader bool) (truncated bool) {
	cells := make([][]string, len(columns))
	height := 1
	for i, c := range columns {
		lines, shortened := wrapCell(cellAt(row, c.index), c.width)
		cells[i] = lines
		height = max(height, len(lines))
		truncated = truncated || shortened
	}
	for line := range height {
		padding := 0
		for i, c := range columns {
			text := cellAt(cells[i], line)
			s := styleBold
			if !isHeader {
				s = cellStyle(c.name, text)
			}
			if text != "" {
				out.WriteString(strings.Repeat(" ", padding) + d.paint(s, text))
				padding = 0
			}
			padding += c.width + columnGap - textWidth(text)
		}
		out.WriteByte('\n')
	}
	return truncated
}

// wrapCell breaks text into at most maxCellLines lines, at spaces where it can.
func wrapCell(text string, limit int) (lines []string, truncated bool) {
	for {
		line := prefixOfWidth(text, limit)
		if line == text {
			return append(lines, line), false
		}
		if len(lines) == maxCellLines-1 {
			return append(lines, prefixOfWidth(text, limit-1)+"…"), true
		}
		if space := strings.LastIndexByte(text[:len(line)+1], ' '); space > 0 {
			line = text[:space]
		}
		lines = append(lines, line)
		text = strings.TrimPrefix(text[len(line):], " ")
	}
}

func prefixOfWidth(text string, limit int) string {
	for i, r := range text {
		limit -= runeWidth(r)
		if limit < 0 {
			return text[:i]
		}
	}
	return text
}

// textWidth is the number of terminal columns that text takes.
func textWidth(text string) (n int) {
	for _, r := range text {
		n += runeWidth(r)
	}
	return n
}

func runeWidth(r rune) int {
	if r < utf8.RuneSelf {
		return 1
	}
	switch kind := width.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}
