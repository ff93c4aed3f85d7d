package examples;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.junit.jupiter.api.Test;

/** Another instance takes over just before the commit. The commit must fail, and no consumer may see the transaction's record. */
class FencedTransactionTest extends FaultTestBase {
  @Test
  void fencedTransaction() throws Exception {
    var fired = cordwood.inject(Map.of("action", "fence-producer", "transactionalId", name, "api", "EndTxn"));

    try (var producer = newProducer(Map.of("transactional.id", name))) {
      producer.initTransactions();
      producer.beginTransaction();
      produce(producer, List.of("payment"));
      assertThrows(ProducerFencedException.class, producer::commitTransaction);
    }

    assertEquals(List.of(), readAll(WRONG ? "read_uncommitted" : "read_committed"), "an aborted record was read");
    assertEquals(1, fired.getAsInt());
  }
}
