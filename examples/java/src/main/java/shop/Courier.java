package shop;

/** Stands for work that follows the enqueue and may fail. */
final class Courier {
    private Courier() {}

    static void book(String address) {
        if (address.contains("Atlantis")) {
            throw new IllegalArgumentException("no courier goes to " + address);
        }
    }
}
