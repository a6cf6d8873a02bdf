package io.meridian.config;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** Builds a transaction, which runs one of its two branches atomically and in one revision. Not safe for use by several threads. */
public final class Transaction {
  /**
   * The result of {@link #commit}.
   *
   * @param succeeded whether all conditions held
   * @param revision that of the writes; without writes, that of the reads
   * @param entries one for each {@link Operation#get} that has run; empty for an absent key
   * @param deleted the number of deleted keys
   */
  public record Result(boolean succeeded, long revision, List<Optional<KeyEntry>> entries, long deleted) {}

  private final KeyWrites writes;
  private final List<Object> conditions = new ArrayList<>();
  private final List<Object> success = new ArrayList<>();
  private final List<Object> failure = new ArrayList<>();

  Transaction(KeyWrites writes) {
    this.writes = writes;
  }

  /** Adds conditions. */
  public Transaction when(Compare... all) {
    Arrays.stream(all).forEach(condition -> conditions.add(condition.json));
    return this;
  }

  /** Adds operations that run if all conditions hold. */
  public Transaction then(Operation... operations) {
    Arrays.stream(operations).forEach(operation -> success.add(operation.json));
    return this;
  }

  /** Adds operations that run if a condition does not hold. */
  public Transaction otherwise(Operation... operations) {
    Arrays.stream(operations).forEach(operation -> failure.add(operation.json));
    return this;
  }

  /**
   * Runs the transaction, at most once for each call. If it had to be repeated and the members have not kept its first answer, the error
   * has the code {@code ALREADY_APPLIED}.
   */
  public Result commit() {
    Map<String, String> answer = writes.send("txn", Map.of("compare", conditions, "success", success, "failure", failure));

    List<Optional<KeyEntry>> entries = new ArrayList<>();
    long deleted = 0;
    for (String json : Json.items(answer.get("responses"))) {
      Map<String, String> response = Json.members(json);
      if (response.containsKey("response_range")) {
        entries.add(Json.items(Json.members(response.get("response_range")).get("kvs")).stream().findFirst().map(KeyEntry::of));
      }
      deleted += Json.number(Json.membersOrNone(response.get("response_delete_range")).get("deleted"));
    }

    long revision = Json.number(Json.membersOrNone(answer.get("header")).get("revision"));
    return new Result("true".equals(answer.get("succeeded")), revision, List.copyOf(entries), deleted);
  }
}
