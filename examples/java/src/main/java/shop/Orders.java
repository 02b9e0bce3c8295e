package shop;

import jakarta.persistence.EntityManager;
import java.util.NoSuchElementException;
import java.util.UUID;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class Orders {
    private final EntityManager entities;
    private final HibernateOutbox outbox;

    Orders(EntityManager entities, HibernateOutbox outbox) {
        this.entities = entities;
        this.outbox = outbox;
    }

    /** Changes an order's address and enqueues a message, in one transaction. */
    @Transactional
    public UUID changeAddress(String orderId, String address) {
        Order order = entities.find(Order.class, orderId);
        if (order == null) {
            throw new NoSuchElementException("there is no order " + orderId);
        }
        if (order.address.equals(address)) {
            // Hibernate would write nothing, so no lock would keep the message in sequence.
            throw new IllegalArgumentException(orderId + " has this address already");
        }
        order.address = address;
        UUID id = outbox.enqueue("orders", orderId, "address.changed", new AddressChanged(address).json());
        Courier.book(address); // its exception takes the message back too
        return id;
    }
}
