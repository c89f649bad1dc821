package properties

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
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

// ReadText reads a small text file in any encoding that Decode recognizes.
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

// Decode converts UTF-8, UTF-16 or Latin-1 to UTF-8 with \n line endings and no byte-order mark.
func Decode(data []byte) (string, error) {
	var text string
	if order := utf16Order(data); order != nil {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		text = string(utf16.Decode(units))
	} else if text = strings.TrimPrefix(string(data), "\uFEFF"); !utf8.ValidString(text) {
		text = FromLatin1(text)
	}
	if strings.ContainsRune(text, 0) || bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")) {
		return "", errors.New("not UTF-8, UTF-16 or Latin-1 text; is it a key store?")
	}
	return lineEnds.Replace(strings.TrimLeft(text, "\uFEFF")), nil
}

func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case len(b) < 2 || len(b)%2 != 0:
		return nil
	case b[0] == 0xff && b[1] == 0xfe, b[0] != 0 && b[1] == 0:
		return binary.LittleEndian
	case b[0] == 0xfe && b[1] == 0xff, b[0] == 0 && b[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// FromLatin1 reads each byte as one character, as Kafka reads every properties file.
func FromLatin1(raw string) string {
	runes := make([]rune, len(raw))
	for i := range len(raw) {
		runes[i] = rune(raw[i])
	}
	return string(runes)
}
