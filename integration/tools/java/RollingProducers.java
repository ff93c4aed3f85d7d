import java.io.FileReader;
import java.util.ArrayList;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Producers that move from one cluster to another. Arguments: prefix of their names, topic, partitions, producers, milliseconds between
 * two sends, and the properties files of the old and the new cluster.
 *
 * <p>A number on standard input moves that producer, which prints "moved NUMBER" once it has queued a record for the new cluster. At the
 * end of the input all producers close, and "sent COUNT" is printed for each, in order. A failed send ends the process with exit code 1.
 */
class RollingProducers {
  record Options(String prefix, String topic, int partitions, int producers, long pauseMs, String oldCluster, String newCluster) {}

  public static void main(String[] args) throws InterruptedException {
    var options = new Options(args[0], args[1], Integer.parseInt(args[2]), Integer.parseInt(args[3]), Long.parseLong(args[4]),
        args[5], args[6]);
    var senders = new ArrayList<Sender>();
    for (int i = 0; i < options.producers(); i++) {
      senders.add(new Sender(options.prefix() + "-" + i, options));
    }
    for (var sender : senders) { // one at a time, or on a busy machine all their handshakes time out
      sender.start();
      sender.started.await();
    }
    for (var input = new Scanner(System.in); input.hasNextInt(); ) {
      int number = input.nextInt();
      senders.get(number).leave.release();
      senders.get(number).moved.await();
      System.out.println("moved " + number);
    }
    senders.forEach(sender -> sender.leave.release());
    for (var sender : senders) {
      sender.join();
      System.out.println("sent " + sender.sent);
    }
  }

  static class Sender extends Thread {
    final Options options;
    final Semaphore leave = new Semaphore(0); // released once for each cluster
    final CountDownLatch started = new CountDownLatch(1);
    final CountDownLatch moved = new CountDownLatch(1);
    int sent;

    Sender(String name, Options options) {
      super(name);
      this.options = options;
    }

    @Override
    public void run() {
      try {
        sendTo(options.oldCluster(), started::countDown);
        sendTo(options.newCluster(), moved::countDown);
      } catch (Exception e) {
        check(e);
      }
    }

    void sendTo(String propertiesFile, Runnable queued) throws Exception {
      var properties = new Properties();
      try (var file = new FileReader(propertiesFile)) {
        properties.load(file);
      }
      properties.put("enable.idempotence", "true");
      try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
        do {
          var record = new ProducerRecord<>(options.topic(), sent % options.partitions(), getName(), String.valueOf(sent));
          producer.send(record, (metadata, error) -> check(error));
          sent++;
          queued.run();
        } while (!leave.tryAcquire(options.pauseMs(), TimeUnit.MILLISECONDS));
      }
    }

    void check(Exception error) {
      if (error != null) {
        System.out.println(getName() + " failed: " + error);
        Runtime.getRuntime().halt(1);
      }
    }
  }
}
