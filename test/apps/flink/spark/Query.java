import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/** Copies what a topic has to text files, and exits. Usage: Query BOOTSTRAP TOPIC DIRECTORY */
public class Query {
    public static void main(String[] args) throws Exception {
        SparkSession spark = SparkSession.builder().master("local[1]").config("spark.ui.enabled", false)
                .config("spark.driver.host", "127.0.0.1").config("spark.driver.bindAddress", "127.0.0.1")
                .config("spark.local.dir", args[2] + "/local").config("spark.sql.warehouse.dir", args[2] + "/warehouse").getOrCreate();
        spark.readStream().format("kafka").option("kafka.bootstrap.servers", args[0]).option("subscribe", args[1]).option("startingOffsets", "earliest").load()
                .selectExpr("cast(value as string)")
                .writeStream().format("text").option("checkpointLocation", args[2] + "/checkpoint").trigger(Trigger.AvailableNow())
                .start(args[2] + "/output").awaitTermination();
        spark.stop();
    }
}
