package adapter;

/** The Kafka release that the tests come from, with the names of the classes that moved between releases. */
final class Release {
    final boolean latest;
    final String metadataCache;
    final String logManager;
    final String log;

    Release(String version) {
        latest = version.equals("4.4");
        metadataCache = (latest ? "org.apache.kafka.metadata" : "kafka.server.metadata") + ".KRaftMetadataCache";
        String storage = latest ? "org.apache.kafka.storage.internals.log" : "kafka.log";
        logManager = storage + ".LogManager";
        log = storage + ".UnifiedLog";
    }

    static Release current() {
        return new Release(System.getProperty("adapter.release"));
    }
}
