package io.meridian.config;

import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.Iterator;
import java.util.NoSuchElementException;
import java.util.concurrent.ThreadLocalRandom;

/**
 * An immutable search tree; null is the empty one. A change copies only the path to its key, so snapshots share all other nodes.
 *
 * <p>It is a treap: each node has a higher random priority than its children, which keeps the depth logarithmic for any order of keys.
 */
final class KeyTree {
  private final KeyEntry entry;
  private final int priority;
  private final KeyTree left;
  private final KeyTree right;
  private final int size;

  private KeyTree(KeyEntry entry, int priority, KeyTree left, KeyTree right) {
    this.entry = entry;
    this.priority = priority;
    this.left = left;
    this.right = right;
    size = size(left) + 1 + size(right);
  }

  private KeyTree with(KeyTree otherLeft, KeyTree otherRight) {
    return new KeyTree(entry, priority, otherLeft, otherRight);
  }

  static int size(KeyTree tree) {
    return tree == null ? 0 : tree.size;
  }

  /** Returns null if the key is missing. */
  static KeyEntry get(KeyTree tree, byte[] key) {
    for (KeyTree node = tree; node != null; ) {
      int order = Arrays.compareUnsigned(key, node.entry.rawKey);
      if (order == 0) {
        return node.entry;
      }
      node = order < 0 ? node.left : node.right;
    }
    return null;
  }

  static KeyTree put(KeyTree tree, KeyEntry entry) {
    if (tree == null) {
      return new KeyTree(entry, ThreadLocalRandom.current().nextInt(), null, null);
    }
    int order = Arrays.compareUnsigned(entry.rawKey, tree.entry.rawKey);
    if (order == 0) {
      return new KeyTree(entry, tree.priority, tree.left, tree.right);
    } else if (order < 0) {
      KeyTree child = put(tree.left, entry);
      return child.priority > tree.priority ? child.with(child.left, tree.with(child.right, tree.right)) : tree.with(child, tree.right);
    }
    KeyTree child = put(tree.right, entry);
    return child.priority > tree.priority ? child.with(tree.with(tree.left, child.left), child.right) : tree.with(tree.left, child);
  }

  static KeyTree remove(KeyTree tree, byte[] key) {
    if (tree == null) {
      return null;
    }
    int order = Arrays.compareUnsigned(key, tree.entry.rawKey);
    if (order == 0) {
      return join(tree.left, tree.right);
    }
    return order < 0 ? tree.with(remove(tree.left, key), tree.right) : tree.with(tree.left, remove(tree.right, key));
  }

  private static KeyTree join(KeyTree lower, KeyTree higher) {
    if (lower == null || higher == null) {
      return lower == null ? higher : lower;
    }
    return lower.priority > higher.priority
        ? lower.with(lower.left, join(lower.right, higher))
        : higher.with(join(lower, higher.left), higher.right);
  }

  /** The entries in the order of their keys. */
  static Iterator<KeyEntry> iterator(KeyTree tree) {
    Deque<KeyTree> path = new ArrayDeque<>();
    descend(tree, path);
    return new Iterator<>() {
      @Override
      public boolean hasNext() {
        return !path.isEmpty();
      }

      @Override
      public KeyEntry next() {
        if (path.isEmpty()) {
          throw new NoSuchElementException();
        }
        KeyTree node = path.pop();
        descend(node.right, path);
        return node.entry;
      }
    };
  }

  private static void descend(KeyTree tree, Deque<KeyTree> path) {
    for (KeyTree node = tree; node != null; node = node.left) {
      path.push(node);
    }
  }
}
