package main

import "github.com/twmb/franz-go/pkg/kmsg"

func init() { accessScenarios["17-credentials"] = credentials }

func upsertCredentialRequest(user string, mechanism int8, iterations int32, salt, password string) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism, u.Iterations, u.Salt = user, mechanism, iterations, []byte(salt)
	u.SaltedPassword = scram{mechanism: max(min(mechanism, 2), 1)}.salted(password, []byte(salt), max(int(iterations), 1))
	req.Upsertions = append(req.Upsertions, u)
	return req
}

func deleteCredentialRequest(user string, mechanism int8) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	d := kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
	d.Name, d.Mechanism = user, mechanism
	req.Deletions = append(req.Deletions, d)
	return req
}

// credentials creates, lists and deletes SCRAM credentials, also with bad input.
func credentials(r *run) {
	r.node()
	describe := func(step string, names ...string) {
		req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
		for _, n := range names {
			u := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
			u.Name = n
			req.Users = append(req.Users, u)
		}
		r.query(step, 0, req, func(resp kmsg.Response) {
			a := resp.(*kmsg.DescribeUserSCRAMCredentialsResponse)
			sortByName(a.Results, func(x kmsg.DescribeUserSCRAMCredentialsResponseResult) string { return x.User })
		})
	}
	alter := func(step string, reqs ...*kmsg.AlterUserSCRAMCredentialsRequest) {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		for _, x := range reqs {
			req.Deletions, req.Upsertions = append(req.Deletions, x.Deletions...), append(req.Upsertions, x.Upsertions...)
		}
		r.query(step, 0, req, func(resp kmsg.Response) {
			a := resp.(*kmsg.AlterUserSCRAMCredentialsResponse)
			sortByName(a.Results, func(x kmsg.AlterUserSCRAMCredentialsResponseResult) string { return x.User })
		})
	}
	alter("nothing")
	alter("a new user", upsertCredentialRequest("u1", 1, 4096, "salt", "x"))
	alter("the same user with the other mechanism", upsertCredentialRequest("u1", 2, 8192, "salt", "x"))
	alter("two users", upsertCredentialRequest("u2", 1, 4096, "salt", "x"), upsertCredentialRequest("u3", 1, 4096, "salt", "x"))
	r.barrier()
	describe("all users")
	describe("one user", "u1")
	describe("a known and an unknown user", "u1", "missing")
	describe("the same user twice", "u1", "u1")
	alter("a user again, with other iterations", upsertCredentialRequest("u1", 1, 16384, "salt", "x"))
	alter("4095 iterations", upsertCredentialRequest("u4", 1, 4095, "salt", "x"))
	alter("16385 iterations", upsertCredentialRequest("u4", 1, 16385, "salt", "x"))
	alter("0 iterations", upsertCredentialRequest("u4", 1, 0, "salt", "x"))
	alter("-1 iterations", upsertCredentialRequest("u4", 1, -1, "salt", "x"))
	alter("mechanism 0", upsertCredentialRequest("u4", 0, 4096, "salt", "x"))
	alter("mechanism 3", upsertCredentialRequest("u4", 3, 4096, "salt", "x"))
	alter("an empty name", upsertCredentialRequest("", 1, 4096, "salt", "x"))
	alter("an empty salt", upsertCredentialRequest("u5", 1, 4096, "", "x"))
	bare := upsertCredentialRequest("u6", 1, 4096, "salt", "x")
	bare.Upsertions[0].SaltedPassword = []byte{}
	alter("an empty salted password", bare)
	alter("a name with a comma and an equals sign", upsertCredentialRequest("u,=7", 1, 4096, "salt", "x"))
	alter("the same user and mechanism twice", upsertCredentialRequest("u8", 1, 4096, "salt", "x"),
		upsertCredentialRequest("u8", 1, 4096, "salt", "y"))
	alter("the same user with both mechanisms at once", upsertCredentialRequest("u9", 1, 4096, "salt", "x"),
		upsertCredentialRequest("u9", 2, 4096, "salt", "x"))
	alter("a good and a bad one", upsertCredentialRequest("u10", 1, 4096, "salt", "x"), upsertCredentialRequest("u11", 1, 1, "salt", "x"))
	alter("a good and a bad one of the same user", upsertCredentialRequest("u12", 1, 4096, "salt", "x"),
		upsertCredentialRequest("u12", 2, 1, "salt", "x"))
	alter("deletes one mechanism", deleteCredentialRequest("u1", 2))
	alter("deletes it again", deleteCredentialRequest("u1", 2))
	alter("deletes an unknown user", deleteCredentialRequest("missing", 1))
	alter("deletes with mechanism 0", deleteCredentialRequest("u1", 0))
	alter("deletes an empty name", deleteCredentialRequest("", 1))
	alter("deletes and makes the same", deleteCredentialRequest("u1", 1), upsertCredentialRequest("u1", 1, 4096, "salt", "x"))
	alter("deletes one mechanism and makes the other", deleteCredentialRequest("u2", 1), upsertCredentialRequest("u2", 2, 4096, "salt", "x"))
	r.barrier()
	describe("all users at the end")
	for _, x := range []struct {
		name      string
		mechanism int8
	}{{"u1", 1}, {"u2", 2}, {"u3", 1}, {"u5", 1}, {"u6", 1}, {"u,=7", 1}, {"u9", 1}, {"u9", 2}, {"u10", 1}, {"u12", 1}} {
		r.requestUnrecorded(0, deleteCredentialRequest(x.name, x.mechanism))
	}
}
