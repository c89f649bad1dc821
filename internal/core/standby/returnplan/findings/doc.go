// Package findings has the findings that planning and driving share, and stores those of a result.
package findings
