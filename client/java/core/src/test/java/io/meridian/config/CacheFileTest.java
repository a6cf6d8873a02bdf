package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class CacheFileTest {
  @Test
  void aVolumeThatOthersCanWriteToGetsAPrivateFolder(@TempDir Path volume) throws Exception {
    Files.setPosixFilePermissions(volume, PosixFilePermissions.fromString("rwxrwxr-x"));
    CacheFile file = new CacheFile(volume, "default", List.of("shop", "limits"));
    CacheFile.Entry entry = new CacheFile.Entry(0, new Content("1", 1, 1, "", false, List.of(), ""));
    file.write(entry);
    assertEquals(entry, file.read());
    Path folder = file.path().getParent();
    assertTrue(folder.getFileName().toString().startsWith("meridian-") && Files.exists(folder.resolve("cache.key")));
    Files.createSymbolicLink(folder, Files.move(folder, volume.resolve("elsewhere")));
    assertThrows(IOException.class, file::read);
    assertThrows(IOException.class, () -> file.write(entry));
  }

  @Test
  void unfinishedFilesOfOtherProgramsStay(@TempDir Path scratch) throws Exception {
    CacheFile file = new CacheFile(scratch.resolve("cache"), "default", List.of("shop", "limits"));
    file.write(new CacheFile.Entry(0, new Content("1", 1, 1, "", false, List.of(), "")));
    Path used = CacheFile.temporary(file.path(), CacheFile.WRITES.get() + 1);
    Path left = CacheFile.temporary(file.path(), CacheFile.WRITES.get() + 2);
    Files.createFile(used);
    Files.createFile(left);
    Files.setLastModifiedTime(left, FileTime.fromMillis(0));
    file.write(new CacheFile.Entry(0, new Content("2", 2, 2, "", false, List.of(), "")));
    assertEquals("2", file.read().content().json());
    assertTrue(Files.exists(used));
    assertFalse(Files.exists(left));
  }

  /** A link without a target exists when the file is created, and is missing when its age is read. */
  @Test
  void aFileThatAnotherProgramFinishesMeanwhileIsNoProblem(@TempDir Path scratch) throws Exception {
    CacheFile file = new CacheFile(scratch.resolve("cache"), "default", List.of("shop", "limits"));
    file.write(new CacheFile.Entry(0, new Content("1", 1, 1, "", false, List.of(), "")));
    Files.createSymbolicLink(CacheFile.temporary(file.path(), CacheFile.WRITES.get() + 1), scratch.resolve("missing"));
    file.write(new CacheFile.Entry(0, new Content("2", 2, 2, "", false, List.of(), "")));
    assertEquals("2", file.read().content().json());
  }
}
