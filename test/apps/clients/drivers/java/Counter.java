import java.util.Properties;
import java.util.function.Consumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/** An exactly-once Streams application that counts each key, and writes "KEY.COUNT" to the topic named after it. */
final class Counter {
    private Counter() {}

    static StreamsBuilder topology(String input, String id) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(input, Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .count()
            .toStream()
            .mapValues((key, count) -> key + "." + count)
            .to(id, Produced.with(Serdes.String(), Serdes.String()));
        return builder;
    }

    /** Writes the counts to a topic that other applications share, with "ID/KEY" as their keys. */
    static StreamsBuilder tally(String input, String id) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(input, Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .count()
            .toStream()
            .map((key, count) -> KeyValue.pair(id + "/" + key, count.toString()))
            .to("tallies", Produced.with(Serdes.String(), Serdes.String()));
        return builder;
    }

    /** Runs a topology with exactly-once processing. */
    static void start(StreamsBuilder builder, Properties props, String id, Consumer<Throwable> onError) {
        props.put("application.id", id);
        props.put("processing.guarantee", "exactly_once_v2");
        KafkaStreams streams = new KafkaStreams(builder.build(), props);
        streams.setUncaughtExceptionHandler(e -> {
            onError.accept(e);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT; // the default
        });
        streams.start();
    }
}
