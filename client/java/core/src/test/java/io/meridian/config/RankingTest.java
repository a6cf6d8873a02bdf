package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class RankingTest {
  @Test
  void failuresCauseFewerProbesWhileNoMemberIsCurrent() throws InterruptedException {
    List<Integer> probed = new ArrayList<>();
    Ranking ranking = new Ranking(2, probed::add);
    ranking.fail(0, 0);
    probed.forEach(at -> ranking.record(at, null));

    Thread.sleep(1_100);
    ranking.fail(0, 0);
    assertEquals(2, probed.size());
  }
}
