package io.meridian.config.rules;

import io.meridian.config.rules.Interpreter.Call;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Function;

/** flagd's operator {@code fractional} for a text, with the algorithm {@code fractional-v3}: MurmurHash3 of the text as CBOR. */
final class Fractional implements Interpreter.Operator {
  private final String[] results;

  /** The sum of the weights up to each result. */
  private final long[] ends;

  /** Each part is a list of a result and its weight. */
  Fractional(List<?> parts) {
    results = new String[parts.size()];
    ends = new long[parts.size()];
    long total = 0;
    for (int at = 0; at < parts.size(); at++) {
      List<?> part = (List<?>) parts.get(at);
      results[at] = (String) part.get(0);
      total += ((Number) part.get(1)).longValue();
      ends[at] = total;
    }
    if (total <= 0 || total > Integer.MAX_VALUE) {
      throw new Inexact();
    }
  }

  @Override
  public Object apply(Call[] arguments, Function<String, Object> attributes) {
    long place = hash((String) arguments[0].run(attributes)) * ends[ends.length - 1] >>> 32;
    int at = 0;
    while (place >= ends[at]) {
      at++;
    }
    return results[at];
  }

  /** Returns 32 bits. */
  static long hash(String text) {
    byte[] content = text.getBytes(StandardCharsets.UTF_8);
    int length = content.length;
    // A text of CBOR (RFC 8949) begins with its length: in the first byte, or in 1, 2 or 4 further ones.
    int width = length < 24 ? 0 : length <= 0xff ? 1 : length <= 0xffff ? 2 : 4;
    byte[] encoded = new byte[1 + width + length];
    encoded[0] = (byte) (0x60 + (width == 0 ? length : 24 + Integer.numberOfTrailingZeros(width)));
    for (int at = 0; at < width; at++) {
      encoded[width - at] = (byte) (length >>> 8 * at);
    }
    System.arraycopy(content, 0, encoded, 1 + width, length);
    return Integer.toUnsignedLong(murmur3(encoded));
  }

  /** The variant x86_32 with seed 0. */
  private static int murmur3(byte[] bytes) {
    int hash = 0;
    int word = 0;
    for (int at = 0; at < bytes.length; at++) {
      word |= (bytes[at] & 0xff) << 8 * (at & 3);
      if ((at & 3) == 3) {
        hash = Integer.rotateLeft(hash ^ scrambled(word), 13) * 5 + 0xe6546b64;
        word = 0;
      }
    }
    hash ^= scrambled(word) ^ bytes.length;
    hash = (hash ^ hash >>> 16) * 0x85ebca6b;
    hash = (hash ^ hash >>> 13) * 0xc2b2ae35;
    return hash ^ hash >>> 16;
  }

  private static int scrambled(int word) {
    return Integer.rotateLeft(word * 0xcc9e2d51, 15) * 0x1b873593;
  }
}
