import java.util.Arrays;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * Writes numbered records at a steady rate, and makes up for the time in which it was blocked. Record N goes to partition
 * N % PARTITIONS, has the key N % KEYS unless that is 0, and has a value of N and padding.
 */
final class Load extends Thread {
    private static final long REPORT_EVERY_MS = 100;

    private final KafkaProducer<String, String> producer;
    private final String topic;
    private final int partitions;
    private final int keys;
    private final int perSecond;
    private final String padding;
    private final BiConsumer<String, Throwable> report;
    private final AtomicLong[] reportedAt;
    private volatile boolean stopped;

    /** The shape is PARTITIONS, KEYS, RECORDS_PER_SECOND and PADDING_BYTES. */
    Load(KafkaProducer<String, String> producer, String topic, String[] shape, BiConsumer<String, Throwable> report) {
        this.producer = producer;
        this.topic = topic;
        this.report = report;
        partitions = Integer.parseInt(shape[0]);
        keys = Integer.parseInt(shape[1]);
        perSecond = Integer.parseInt(shape[2]);
        padding = " " + "x".repeat(Integer.parseInt(shape[3]));
        reportedAt = new AtomicLong[partitions];
        Arrays.setAll(reportedAt, n -> new AtomicLong());
    }

    @Override
    public void run() {
        long began = System.nanoTime();
        long sent = 0;
        while (!stopped) {
            for (long due = (System.nanoTime() - began) / 1000 * perSecond / 1_000_000; sent < due; sent++) {
                send(sent);
            }
            LockSupport.parkNanos(10_000_000);
        }
        producer.flush();
        report.accept("sent " + sent, null);
    }

    /** Returns at once. The event "sent" follows when every record has its outcome. */
    void finish() {
        stopped = true;
    }

    private void send(long number) {
        int partition = (int) (number % partitions);
        String key = keys == 0 ? null : Long.toString(number % keys);
        try {
            producer.send(new ProducerRecord<>(topic, partition, key, number + padding), (metadata, e) -> {
                long now = System.currentTimeMillis();
                if (e != null) {
                    report.accept("error", e);
                } else if (now - reportedAt[partition].get() >= REPORT_EVERY_MS) {
                    reportedAt[partition].set(now);
                    report.accept("read " + partition + "." + number, null);
                }
            });
        } catch (RuntimeException e) {
            report.accept("error", e);
        }
    }
}
