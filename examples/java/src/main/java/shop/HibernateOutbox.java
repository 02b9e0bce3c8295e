package shop;

import jakarta.persistence.EntityManager;
import java.util.UUID;
import org.hibernate.Session;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/** Enqueues messages in the transaction of a method that is {@code @Transactional}. */
@Component
class HibernateOutbox {
    private final EntityManager entities;

    HibernateOutbox(EntityManager entities) {
        this.entities = entities;
    }

    @Transactional(propagation = Propagation.MANDATORY)
    public UUID enqueue(String topic, String key, String type, String json) {
        entities.flush(); // pending writes must take their locks before the message takes its place
        return entities.unwrap(Session.class).doReturningWork(connection -> Outbox.enqueue(connection, topic, key, type, json));
    }
}
