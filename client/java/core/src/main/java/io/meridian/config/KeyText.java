package io.meridian.config;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;

/**
 * Converts keys between bytes and text without loss. A byte that is not valid UTF-8 becomes a lone
 * surrogate from U+DC80 to U+DCFF, which no valid text contains.
 */
final class KeyText {
  private static final int ESCAPE = 0xdc00;

  private KeyText() {}

  static String decode(byte[] key) {
    String plain = new String(key, UTF_8);
    if (plain.indexOf('\ufffd') < 0) {
      return plain;
    }

    CharsetDecoder decoder = UTF_8.newDecoder();
    ByteBuffer input = ByteBuffer.wrap(key);
    CharBuffer text = CharBuffer.allocate(key.length);
    while (decoder.decode(input, text, true).isError()) {
      text.put((char) (ESCAPE | input.get() & 0xff));
    }
    return text.flip().toString();
  }

  static byte[] encode(String key) {
    byte[] plain = key.getBytes(UTF_8);
    // The encoder writes a question mark for a lone surrogate.
    if (!contains(plain, '?')) {
      return plain;
    }

    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    key.codePoints().forEach(point -> {
      if (point >= ESCAPE + 0x80 && point <= ESCAPE + 0xff) {
        bytes.write(point - ESCAPE);
      } else {
        bytes.writeBytes(Character.toString(point).getBytes(UTF_8));
      }
    });
    return bytes.toByteArray();
  }

  private static boolean contains(byte[] bytes, char wanted) {
    for (byte each : bytes) {
      if (each == wanted) {
        return true;
      }
    }
    return false;
  }
}
