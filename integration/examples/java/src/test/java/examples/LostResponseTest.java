package examples;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** The broker appends a record, but its response is lost. The producer's retry must not append it again. */
class LostResponseTest extends FaultTestBase {
  @Test
  void lostProduceResponse() throws Exception {
    var fired = cordwood.inject(Map.of("action", "drop-response", "api", "Produce", "topic", name));

    try (var producer = newProducer(Map.of("enable.idempotence", !WRONG))) {
      produce(producer, List.of("payment"));
    }

    assertEquals(List.of("payment"), readAll("read_committed"), "a record was duplicated");
    assertEquals(1, fired.getAsInt());
  }
}
