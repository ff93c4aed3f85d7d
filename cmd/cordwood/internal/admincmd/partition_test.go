package admincmd

import "testing"

func TestMoveDoesNotShowThePreviousTargetOfARedirect(t *testing.T) {
	v := moveView{Status: "moving", Target: []int32{1, 2, 4}}
	for _, c := range []struct {
		o    moveOptions
		want bool
	}{
		{moveOptions{to: []int32{1, 2, 5}}, true},
		{moveOptions{cancel: true}, true},
		{moveOptions{to: []int32{1, 2, 4}}, false},
		{moveOptions{}, false},
	} {
		if got := v.predates(&c.o); got != c.want {
			t.Errorf("%+v: predates is %v, want %v", c.o, got, c.want)
		}
	}
}
