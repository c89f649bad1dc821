package properties

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxFileBytes limits configuration files, key stores and keytabs.
const maxFileBytes = 4 << 20

// ReadBytes reads a small file that a setting names.
func ReadBytes(file string) ([]byte, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: no such file", file)
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("%s: larger than the limit of %d MiB", file, maxFileBytes>>20)
	}
	return data, err
}

// ReadText reads and decodes a small text file.
func ReadText(file string) (string, error) {
	data, err := ReadBytes(file)
	if err != nil {
		return "", err
	}
	text, err := Decode(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return text, nil
}

// Concatenated files have byte-order marks at the start of later lines too.
var lineEnds = strings.NewReplacer("\r\n\uFEFF", "\n", "\n\uFEFF", "\n", "\r\n", "\n", "\r", "\n")

// Decode returns a file's text with \n line endings. It converts UTF-16, which needs a byte-order mark. Other bytes stay as
// they are, so that a comment can be in any encoding.
func Decode(data []byte) (string, error) {
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(data))
	if err != nil || strings.ContainsRune(text, 0) {
		return "", errors.New("neither UTF-8 text nor UTF-16 with a byte-order mark; is it a key store?")
	}
	return lineEnds.Replace(strings.TrimLeft(text, "\uFEFF")), nil
}

// ErrEncoding is the error for a name or a value that Decode has left as it was.
var ErrEncoding = errors.New("a character is not UTF-8; save the file as UTF-8")
