package avrojson

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// digitsMax bounds the digits and the scale of a decimal, because converting one takes more than linear time.
const digitsMax = 10_000

var errLongDecimal = fmt.Errorf("a decimal has more than %d digits", digitsMax)

// decimal is unscaled / 10^scale.
type decimal struct {
	unscaled *big.Int
	scale    int
}

var decimalSyntax = regexp.MustCompile(`^([+-]?\d+)(?:\.(\d+))?(?:[eE]([+-]?\d{1,5}))?$`)

func parseDecimal(text string) (decimal, error) {
	match := decimalSyntax.FindStringSubmatch(text)
	if match == nil {
		return decimal{}, fmt.Errorf(`%.40q is not a decimal such as "-9.30"`, text)
	}
	exponent, _ := strconv.Atoi(cmp.Or(match[3], "0")) // the syntax allows no failure
	if len(text) > 2*digitsMax {
		return decimal{}, errLongDecimal
	}
	unscaled, _ := new(big.Int).SetString(match[1]+match[2], 10)
	return decimal{unscaled, len(match[2]) - exponent}, nil
}

// String keeps trailing zeros, so that parseDecimal returns the same scale.
func (d decimal) String() string {
	switch {
	case d.scale == 0:
		return d.unscaled.String()
	case d.scale < 0:
		return fmt.Sprintf("%sE+%d", d.unscaled, -d.scale)
	}
	digits, negative := strings.CutPrefix(d.unscaled.String(), "-")
	digits = strings.Repeat("0", max(0, d.scale+1-len(digits))) + digits
	if negative {
		digits = "-" + digits
	}
	point := len(digits) - d.scale
	return digits[:point] + "." + digits[point:]
}

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// at returns the unscaled value for another scale, unless that needs rounding.
func (d decimal) at(scale int) (unscaled *big.Int, exact bool) {
	if scale >= d.scale {
		return new(big.Int).Mul(d.unscaled, powerOfTen(scale-d.scale)), true
	}
	unscaled, rest := new(big.Int).QuoRem(d.unscaled, powerOfTen(d.scale-scale), new(big.Int))
	return unscaled, rest.Sign() == 0
}

// modulus is 256^size. A negative number is stored as its sum with that.
func modulus(size int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*size)) }

// twosComplement encodes n in size bytes, or in as many as it needs if that is more.
func twosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	size = max(size, new(big.Int).Not(n).BitLen()/8+1)
	return new(big.Int).Add(n, modulus(size)).FillBytes(make([]byte, size))
}

// decimalBytes encodes the text of a decimal or big-decimal.
func (t *Type) decimalBytes(text string) ([]byte, error) {
	d, err := parseDecimal(text)
	if err != nil {
		return nil, err
	}
	if t.logical == "big-decimal" {
		return binary.AppendVarint(appendSized(nil, twosComplement(d.unscaled, 0)), int64(d.scale)), nil
	}
	unscaled, exact := d.at(t.scale)
	switch {
	case !exact:
		return nil, fmt.Errorf("%.40s has more than %d digits after the point", text, t.scale)
	case unscaled.CmpAbs(powerOfTen(t.precision)) >= 0:
		return nil, fmt.Errorf("%.40s has more than %d digits before the point", text, t.precision-t.scale)
	}
	return twosComplement(unscaled, t.size), nil
}

// decimalText is the reverse of decimalBytes.
func (t *Type) decimalText(b []byte) (string, error) {
	scale := int64(t.scale)
	if t.logical == "big-decimal" {
		r := reader{rest: b}
		b = r.sized()
		scale = r.long()
		if r.err != nil || len(r.rest) > 0 {
			return "", errors.New("a big-decimal is malformed")
		}
	}
	if len(b) > digitsMax/2 || scale > digitsMax || scale < -digitsMax {
		return "", errLongDecimal
	}
	unscaled := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		unscaled.Sub(unscaled, modulus(len(b)))
	}
	return decimal{unscaled, int(scale)}.String(), nil
}

func (t *Type) isDecimal() bool { return t.logical == "decimal" || t.logical == "big-decimal" }
