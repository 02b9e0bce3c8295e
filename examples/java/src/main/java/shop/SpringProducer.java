package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Starts Spring with Hibernate, and calls {@link Orders#changeAddress}. */
@SpringBootApplication
public class SpringProducer {
    static void main(String[] args) {
        try (var context = SpringApplication.run(SpringProducer.class)) {
            IO.println(context.getBean(Orders.class).changeAddress(args[0], args[1]));
        }
    }
}
