package adapter;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;

/** Stands in for a broker's authorizer object, through which tests set up their ACLs. It makes no authorization decision. */
record RemoteAuthorizer(Broker broker) implements StandIn {
    static Optional<Object> of(Broker broker) throws Exception {
        if (!broker.settings.authorizer) {
            return Optional.empty();
        }
        return Optional.of(StandIn.instance(Authorizer.class, new RemoteAuthorizer(broker)));
    }

    @Override
    @SuppressWarnings("unchecked")
    public Object call(String method, Object[] args) throws Exception {
        return switch (method) {
            case "acls" -> describe((AclBindingFilter) args[0]);
            case "createAcls" -> create((List<AclBinding>) args[1]).stream().map(CompletableFuture::completedFuture).toList();
            case "deleteAcls" -> delete((List<AclBindingFilter>) args[1]).stream().map(CompletableFuture::completedFuture).toList();
            default -> MISSING;
        };
    }

    private List<AclBinding> describe(AclBindingFilter filter) throws IOException {
        DescribeAclsResponseData response = broker.send(new DescribeAclsRequest.Builder(filter).build().data(), 3);
        Wire.check(response.errorCode(), response.errorMessage());
        return DescribeAclsResponse.aclBindings(response.resources());
    }

    private List<AclCreateResult> create(List<AclBinding> acls) throws Exception {
        if (acls.isEmpty()) {
            return List.of();
        }
        CreateAclsResponseData response =
            broker.send(new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList()), 3);
        response.results().forEach(result -> Wire.check(result.errorCode(), result.errorMessage()));
        Cluster.await("new ACLs", () -> describe(AclBindingFilter.ANY).containsAll(acls));
        return Collections.nCopies(acls.size(), AclCreateResult.SUCCESS);
    }

    private List<AclDeleteResult> delete(List<AclBindingFilter> filters) throws Exception {
        List<AclDeleteResult> results = new ArrayList<>();
        for (AclBindingFilter filter : filters) {
            DeleteAclsResponseData response =
                broker.send(new DeleteAclsRequestData().setFilters(List.of(DeleteAclsRequest.deleteAclsFilter(filter))), 3);
            Cluster.await("ACLs to be deleted", () -> describe(filter).isEmpty());
            results.add(new AclDeleteResult(response.filterResults().get(0).matchingAcls().stream()
                .map(acl -> new AclDeleteResult.AclBindingDeleteResult(DeleteAclsResponse.aclBinding(acl))).toList()));
        }
        return results;
    }
}
