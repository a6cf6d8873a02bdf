package io.meridian.config;

import java.util.List;
import java.util.Map;

/** Distinguishes Meridian's answers from those of proxies and other servers, and reads its errors. */
final class Answers {
  private static final String GATEWAY_CODE = "grpc-metadata-meridian-code";

  private static final List<String> OWN_HEADERS =
      List.of(EpochCheck.CLUSTER, "meridian-agent", "meridian-source", "meridian-revision", GATEWAY_CODE);

  /** By their numbers, for errors of etcd's gateway without a stable code. */
  private static final List<String> GRPC_CODES =
      List.of(
          "UNKNOWN", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
          "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS",
          "UNAUTHENTICATED");

  private Answers() {}

  static boolean hasOwnHeader(Connection.Head head) {
    return OWN_HEADERS.stream().anyMatch(head.headers()::containsKey);
  }

  static boolean isEventStream(Connection.Head head) {
    return head.status() == 200 && hasType(head, Events.MEDIA_TYPE);
  }

  /** Whether an answer without Meridian's headers has the form of an older agent's. */
  static boolean hasOwnForm(Request request, Connection.Head head, String body) {
    Map<String, String> fields = Json.membersOrNone(body);
    if (head.status() >= 300) {
      return Json.text(fields.getOrDefault("code", fields.get("errorCode"))).matches("[A-Z][A-Z0-9_]*");
    }
    if (request.field() == null) {
      return false;
    }
    boolean isJson = hasType(head, "application/json");
    return request.field().isEmpty() ? isJson || body.isEmpty() : isJson && fields.containsKey(request.field());
  }

  private static boolean hasType(Connection.Head head, String type) {
    return head.headers().getOrDefault("content-type", "").startsWith(type);
  }

  /** The error of an unsuccessful answer, of the event {@code end}, or of a line in a stream of etcd's gateway. */
  static MeridianException error(int status, Map<String, String> headers, Map<String, String> body) {
    Map<String, String> inner = Json.membersOrNone(body.get("error"));
    Map<String, String> problem = inner.isEmpty() ? body : inner;
    // Flags have the names of OFREP.
    String code = headers.getOrDefault(GATEWAY_CODE, Json.text(problem.getOrDefault("code", problem.get("errorCode"))));
    long number = Json.number(problem.get("code"));
    if (code.isEmpty()) {
      code = number > 0 && number < GRPC_CODES.size() ? GRPC_CODES.get((int) number) : MeridianException.UNAVAILABLE;
    }
    String message = Json.text(problem.getOrDefault("message", problem.get("errorDetails")));
    return MeridianException.of(
        code,
        message.isEmpty() ? "the answer has status " + status : message,
        headers.getOrDefault("grpc-metadata-meridian-hint", Json.text(problem.get("hint"))),
        status >= 300 ? status : (int) Json.number(problem.get("http_code")),
        null);
  }
}
