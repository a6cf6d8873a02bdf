package io.meridian.config;

import java.util.AbstractList;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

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
  public record Result(boolean succeeded, long revision, List<Optional<KeyEntry>> entries, long deleted) {
    /** One result for each {@link Operation#range} and {@link Operation#count} that has run. */
    public List<RangeResult> ranges() {
      return entries instanceof Reads reads ? reads.ranges : List.of();
    }
  }

  /** The entries of a result, with its ranges. A further component of {@link Result} would break record patterns. */
  private static final class Reads extends AbstractList<Optional<KeyEntry>> {
    final List<Optional<KeyEntry>> entries;
    final List<RangeResult> ranges;

    Reads(List<Optional<KeyEntry>> entries, List<RangeResult> ranges) {
      this.entries = entries;
      this.ranges = List.copyOf(ranges);
    }

    @Override
    public Optional<KeyEntry> get(int index) {
      return entries.get(index);
    }

    @Override
    public int size() {
      return entries.size();
    }
  }

  private final KeyWrites writes;
  private final AsyncCalls calls;
  private final List<Object> conditions = new ArrayList<>();
  private final List<Operation> success = new ArrayList<>();
  private final List<Operation> failure = new ArrayList<>();

  Transaction(KeyWrites writes, AsyncCalls calls) {
    this.calls = calls;
    this.writes = writes;
  }

  /** Adds conditions. */
  public Transaction when(Compare... all) {
    Arrays.stream(all).forEach(condition -> conditions.add(condition.json));
    return this;
  }

  /** Adds operations that run if all conditions hold. */
  public Transaction then(Operation... operations) {
    success.addAll(List.of(operations));
    return this;
  }

  /** Adds operations that run if a condition does not hold. */
  public Transaction otherwise(Operation... operations) {
    failure.addAll(List.of(operations));
    return this;
  }

  /**
   * Runs the transaction, at most once for each call. If it had to be repeated and the members have not kept its first answer, the error
   * has the code {@code ALREADY_APPLIED}.
   */
  public Result commit() {
    Map<String, String> answer = writes.send("txn", Map.of("compare", conditions, "success", json(success), "failure", json(failure)));
    boolean succeeded = "true".equals(answer.get("succeeded"));
    long revision = Json.number(Json.membersOrNone(answer.get("header")).get("revision"));

    List<Optional<KeyEntry>> entries = new ArrayList<>();
    List<RangeResult> ranges = new ArrayList<>();
    long deleted = 0;
    List<String> responses = Json.items(answer.get("responses"));
    for (int at = 0; at < responses.size(); at++) {
      Map<String, String> response = Json.members(responses.get(at));
      KeyQuery query = (succeeded ? success : failure).get(at).query;
      if (query != null) {
        ranges.add(RangeResult.of(Json.members(response.get("response_range")), query.options, revision));
      } else if (response.containsKey("response_range")) {
        entries.add(Json.items(Json.members(response.get("response_range")).get("kvs")).stream().findFirst().map(KeyEntry::of));
      }
      deleted += Json.number(Json.membersOrNone(response.get("response_delete_range")).get("deleted"));
    }
    return new Result(succeeded, revision, new Reads(entries, ranges), deleted);
  }

  /** Like {@link #commit}, with a future as in {@link AsyncKeyValues}. Later changes of this builder do not affect it. */
  public CompletableFuture<Result> commitAsync() {
    Transaction copy = new Transaction(writes, calls);
    copy.conditions.addAll(conditions);
    copy.success.addAll(success);
    copy.failure.addAll(failure);
    return calls.submit(copy::commit);
  }

  private static List<Map<String, Object>> json(List<Operation> operations) {
    return operations.stream().map(operation -> operation.json).toList();
  }
}
