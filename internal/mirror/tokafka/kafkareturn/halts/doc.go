// Package halts tells the errors that halt a return or a restore from those that are retried.
package halts
