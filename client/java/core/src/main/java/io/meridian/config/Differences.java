package io.meridian.config;

import java.io.ByteArrayOutputStream;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Predicate;

/** Restores the documents that a feed receives as the difference from the last one (the base). Used by its thread only. */
final class Differences {
  /** Members never use a shorter document as a base. */
  private static final int BASE_BYTES_MIN = 1_024;

  private static final int DOCUMENT_BYTES_MAX = 128 << 20;

  /** The last text of each large document, exactly as it was sent. */
  private final Map<String, byte[]> bases = new HashMap<>();

  /** The feed then asks for whole documents, because the cause may last. */
  private boolean hasFailed;

  /** Asks for differences unless one has failed, and keeps only the bases that the request names as known. */
  Request resume(Request request, Predicate<String> isKnown) {
    bases.keySet().removeIf(isKnown.negate());
    return hasFailed ? request : request.with("Meridian-Differences", "true");
  }

  /** Gives the data of an event its whole content, or ends the stream. */
  void decode(Map<String, String> data, Consumer<String> onReplaced) {
    String application = Json.text(data.get("application"));
    String name = application + "/" + Json.text(data.get("document"));
    if (data.containsKey("difference")) {
      try {
        data.put("content", apply(Json.members(data.get("difference")), bases.getOrDefault(name, new byte[0])));
      } catch (IllegalArgumentException | IndexOutOfBoundsException | NoSuchAlgorithmException invalid) {
        String message = "a difference does not fit its document; asking for whole documents";
        hasFailed = true;
        bases.clear();
        Log.write(Level.INFO, message);
        throw new MeridianException(MeridianException.UNAVAILABLE, message);
      }
    }

    boolean isPrepared = "true".equals(Json.membersOrNone(data.get("rollout")).get("prepare"));
    if (!isPrepared) {
      onReplaced.accept(name);
    }
    if (!hasFailed && !isPrepared && !application.equals(Document.SECRETS)) {
      byte[] text = data.getOrDefault("content", "").getBytes(StandardCharsets.UTF_8);
      bases.compute(name, (key, before) -> text.length < BASE_BYTES_MIN ? null : text);
    }
  }

  private static String apply(Map<String, String> difference, byte[] base) throws NoSuchAlgorithmException {
    ByteArrayOutputStream text = new ByteArrayOutputStream(base.length);
    for (String piece : Json.items(difference.get("pieces"))) {
      if (piece.startsWith("[")) {
        List<String> range = Json.items(piece);
        text.write(base, Integer.parseInt(range.get(0)), Integer.parseInt(range.get(1)));
      } else {
        text.writeBytes(Base64.getDecoder().decode(Json.text(piece)));
      }
      if (text.size() > DOCUMENT_BYTES_MAX) {
        throw new IllegalArgumentException("the document is too large");
      }
    }

    byte[] hash = MessageDigest.getInstance("SHA-256").digest(text.toByteArray());
    if (!HexFormat.of().formatHex(hash, 0, 16).equals(Json.text(difference.get("sha256")))) {
      throw new IllegalArgumentException("the hash differs");
    }
    return text.toString(StandardCharsets.UTF_8);
  }
}
