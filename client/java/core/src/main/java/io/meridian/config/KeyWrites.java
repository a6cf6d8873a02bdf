package io.meridian.config;

import java.util.Arrays;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Writes keys through etcd's gateway. Members apply a repeated request once, and repeat their answer. If they have not kept it, they name
 * the revision of the write, at which the result can be read.
 */
final class KeyWrites {
  private static final Pattern REVISION = Pattern.compile("revision ([0-9]{1,18})");

  private final Members members;

  KeyWrites(Members members) {
    this.members = members;
  }

  /** The lease is zero for none. */
  long put(KeyRange key, byte[] value, long lease) {
    try {
      Map<String, String> answer = send("put", key.json(Map.of("value", KeyRange.encoded(value), "lease", Long.toString(lease))));
      return Json.number(Json.membersOrNone(answer.get("header")).get("revision"));
    } catch (MeridianException error) {
      return appliedAt(error);
    }
  }

  long delete(KeyRange range) {
    try {
      return Json.number(send("deleterange", range.json(Map.of())).get("deleted"));
    } catch (MeridianException error) {
      return KeyPage.read(members, range, Map.of("count_only", true, "revision", appliedAt(error) - 1)).count();
    }
  }

  Swap compareAndSwap(byte[] key, long expected, byte[] value) {
    Transaction swap = new Transaction(this).when(Compare.revision(key, Compare.Operator.EQUAL, expected));
    try {
      Transaction.Result result = swap.then(Operation.put(key, value), Operation.get(key)).otherwise(Operation.get(key)).commit();
      return new Swap(result.succeeded(), result.entries().get(0));
    } catch (MeridianException error) {
      long revision = appliedAt(error);
      Optional<KeyEntry> found = KeyPage.read(members, KeyRange.of(key), Map.of("revision", revision)).entries().stream().findFirst();
      return new Swap(found.filter(entry -> entry.revision() == revision && Arrays.equals(entry.value(), value)).isPresent(), found);
    }
  }

  Map<String, String> send(String call, Map<String, Object> body) {
    return members.send(Request.json("POST", "/v3/kv/" + call, body).asWrite(), Members.REQUEST_MILLIS).fields();
  }

  /** Returns the revision of a write that was already applied, and throws all other errors. */
  private static long appliedAt(MeridianException error) {
    Matcher revision = REVISION.matcher(error.problem());
    if (!error.code().equals("ALREADY_APPLIED") || !revision.find()) {
      throw error;
    }
    return Long.parseLong(revision.group(1));
  }
}
