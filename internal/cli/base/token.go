package base

import (
	"cmp"
	"regexp"
	"strings"
)

// Hints after a token was refused.
const (
	tokenHint       = "a token is the one word that ringcore user add prints"
	CredentialsHint = "set RINGCORE_TOKEN or RINGCORE_TOKEN_FILE to a valid token, or pass a --certs-dir with a client.crt; a token counts first"
)

// UserToken is the token of --token, else of RINGCORE_TOKEN, else of the file that
// RINGCORE_TOKEN_FILE or the context names; empty if there is none. Errors never repeat it.
func (a *App) UserToken() (string, error) {
	token, from := cmp.Or(a.token, a.Getenv("RINGCORE_TOKEN")), "--token or RINGCORE_TOKEN"
	if token == "" {
		file := cmp.Or(a.Getenv("RINGCORE_TOKEN_FILE"), a.tokenFile)
		if file == "" {
			return "", nil
		}
		text, err := readText(file)
		if err != nil && file == a.tokenFile {
			return "", Usagef("change it with ringcore context set "+a.ContextName+" --token-file FILE", "the context's token file: %w", err)
		}
		if err != nil {
			return "", Usagef("it names a file; RINGCORE_TOKEN takes the token itself", "RINGCORE_TOKEN_FILE: %w", err)
		}
		token, from = string(text), file
	}
	if token = strings.TrimSpace(token); !oneWord.MatchString(token) {
		return "", Usagef(tokenHint, "%s holds no token", from)
	}
	return token, nil
}

var oneWord = regexp.MustCompile(`^[!-~]{1,256}$`)
