import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts the values of a topic through a repartition topic and a changelog, and writes each count as
 * decimal text. Runs until it is killed or its standard input closes.
 *
 * <p>Usage: StreamsCount PROPERTIES_FILE INPUT OUTPUT
 */
public class StreamsCount {
    public static void main(String[] args) throws Exception {
        Properties props = new Properties();
        props.put("processing.guarantee", "exactly_once_v2");
        try (Reader file = Files.newBufferedReader(Path.of(args[0]))) {
            props.load(file);
        }
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(args[1], Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()))
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream()
            .mapValues(count -> Long.toString(count))
            .to(args[2], Produced.with(Serdes.String(), Serdes.String()));
        new KafkaStreams(builder.build(), props).start();
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }
}
