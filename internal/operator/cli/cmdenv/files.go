package cmdenv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"

	"github.com/alecthomas/kong"
)

// ExistingFile takes a flag or an argument of the type existingfile, as kong's own does,
// and says in words what is in its place.
func ExistingFile(ctx *kong.DecodeContext, target reflect.Value) error {
	var path string
	if err := ctx.Scan.PopValueInto("file", &path); err != nil {
		return err
	}
	path = kong.ExpandPath(path)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("there is no file %s: check the path", path)
	case err != nil:
		return fmt.Errorf("cannot access the file; check its owner and permissions: %w", err)
	case info.IsDir():
		return fmt.Errorf("%s is a directory: name the file in it", path)
	}
	target.SetString(path)
	return nil
}
