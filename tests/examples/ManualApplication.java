import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.transaction.support.TransactionTemplate;

/** Places orders through the beans of the Java guide. manual.py adds the package and the guide's imports. */
@SpringBootApplication
public class ManualApplication {
    private static final int ORDERS = 50;

    public static void main(String[] arguments) {
        SpringApplication.run(ManualApplication.class, arguments);
    }

    /** Every committed order is followed by one that is rolled back. */
    @Bean
    ApplicationRunner placeOrders(Checkout checkout, TransactionTemplate transaction) {
        return arguments -> {
            for (int id = 1; id <= ORDERS; id++) {
                checkout.place(new Order(id, "acme"));
                Order abandoned = new Order(-id, "acme");
                transaction.executeWithoutResult(status -> {
                    checkout.place(abandoned);
                    status.setRollbackOnly();
                });
            }
        };
    }
}
