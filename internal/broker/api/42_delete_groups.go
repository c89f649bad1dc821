package api

import "github.com/twmb/franz-go/pkg/kmsg"

// DeleteGroups, versions 0 to 3, deletes groups and their offsets. A group with members gets NON_EMPTY_GROUP,
// and a missing one GROUP_ID_NOT_FOUND. As in Kafka, neither has a message.
func deleteGroups(c *Call, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	for _, id := range req.Groups {
		out := kmsg.NewDeleteGroupsResponseGroup()
		out.Group = id
		out.ErrorCode = wireCode(c.Groups.DeleteGroup(c.Ctx, id))
		resp.Groups = append(resp.Groups, out)
	}
	return resp, nil
}
