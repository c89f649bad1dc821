package inspect

import (
	"regexp/syntax"
	"slices"
)

// literalsMax bounds the names that one part of an expression is expanded to.
const literalsMax = 1000

// literals returns the topic names that an expression spells out, and the prefixes of what
// else it matches. A lone dot is read as a dot, because that is how people write topic names.
func literals(expr string) (names, prefixes []string) {
	re, err := syntax.Parse(expr, syntax.Perl)
	if expr == "" || err != nil {
		return nil, []string{""}
	}
	names, prefixes = expand(re)
	slices.Sort(names)
	slices.Sort(prefixes)
	return slices.Compact(names), slices.Compact(prefixes)
}

func expand(re *syntax.Regexp) (names, prefixes []string) {
	switch re.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		return []string{""}, nil
	case syntax.OpAnyCharNotNL:
		return []string{"."}, nil
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return []string{string(re.Rune)}, nil
		}
	case syntax.OpCharClass: // the parser also turns a|b into one
		const alternativesMax = 8
		for bounds := range slices.Chunk(re.Rune, 2) {
			for r := bounds[0]; r <= bounds[1] && len(names) <= alternativesMax; r++ {
				names = append(names, string(r))
			}
		}
		if len(names) <= alternativesMax {
			return names, nil
		}
	case syntax.OpAlternate, syntax.OpCapture:
		for _, sub := range re.Sub {
			n, p := expand(sub)
			names, prefixes = append(names, n...), append(prefixes, p...)
		}
		return names, prefixes
	case syntax.OpConcat:
		names = []string{""}
		for _, sub := range re.Sub {
			n, p := expand(sub)
			if len(names)*(len(n)+len(p)) > literalsMax {
				return nil, append(prefixes, names...)
			}
			names, prefixes = joined(names, n), append(prefixes, joined(names, p)...)
		}
		return names, prefixes
	}
	return nil, []string{""}
}

func joined(heads, tails []string) (all []string) {
	for _, head := range heads {
		for _, tail := range tails {
			all = append(all, head+tail)
		}
	}
	return all
}
