package examples;

import java.util.Map;
import java.util.UUID;
import java.util.stream.IntStream;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

/** Three nodes in one container, from the image of {@code make image}. */
class CordwoodContainer extends GenericContainer<CordwoodContainer> {
  private final String token = UUID.randomUUID().toString();

  CordwoodContainer() {
    super(System.getenv().getOrDefault("TEST_IMAGE", "cordwood:latest"));
    withCommand("dev", "--nodes=3", "--bind=0.0.0.0", "--api-port=8080", "--api-host=" + getHost());
    withEnv("CORDWOOD_DEV_TOKEN", token);
    withExposedPorts(9092, 9093, 9094, 8080);
    waitingFor(Wait.forHttp("/readyz").forPort(8080));
  }

  /** Starts the container. Only then are the host's ports known, which the nodes must advertise. */
  Cordwood connect() {
    start();
    var brokers = IntStream.of(9092, 9093, 9094).mapToObj(port -> getHost() + ":" + getMappedPort(port)).toList();
    var cordwood = new Cordwood(String.join(",", brokers), "http://" + getHost() + ":" + getMappedPort(8080), token);
    cordwood.call("PUT", "/v1/advertised", Map.of("addresses", brokers));
    return cordwood;
  }
}
