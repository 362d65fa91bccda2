package io.github.raftsman.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.LazyInitializationBeanFactoryPostProcessor;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.core.io.UrlResource;
import tools.jackson.databind.json.JsonMapper;

/** Tests which {@code raftsman.*} properties and environment variables fail the startup. */
class UnknownPropertiesTest {
    private final ApplicationContextRunner application = UnreachableCluster.application();

    private ApplicationContextRunner withVariables(String... assignments) {
        Map<String, Object> variables = new HashMap<>();
        for (String assignment : assignments) {
            variables.put(assignment.split("=")[0], assignment.split("=")[1]);
        }
        return application.withInitializer(context -> context.getEnvironment()
                .getPropertySources()
                .addLast(new SystemEnvironmentPropertySource("test-systemEnvironment", variables)));
    }

    private static void assertFailureNames(ApplicationContextRunner application, String... names) {
        application.run(context ->
                assertThat(context).getFailure().hasMessageContainingAll(names).hasMessageNotContaining("hunter2"));
    }

    @Test
    void misspeltOrRemovedPropertyIsNamedWithoutItsValue() {
        for (String name : List.of(
                "raftsman.tokn",
                "raftsman.addr[0]",
                "raftsman.worker.node-group",
                "raftsman.client.patience",
                "raftsman.tasktracker.slots",
                "raftsman.tasktracker.node.group",
                "raftsman.tasktracker.queues[0]")) {
            assertFailureNames(application.withPropertyValues(name + "=hunter2"), name);
        }
    }

    @Test
    void errorListsEveryUnknownPropertyAndTheKnownOnesEvenIfBeansAreLazy() {
        assertFailureNames(
                application
                        .withInitializer(context ->
                                context.addBeanFactoryPostProcessor(new LazyInitializationBeanFactoryPostProcessor()))
                        .withPropertyValues("raftsman.client.outbx=true", "raftsman.adr=n1"),
                "raftsman.client.outbx",
                "raftsman.adr",
                "outbox");
    }

    @Test
    void misspeltVariableOrSystemPropertyOfTheStarterIsNamed() {
        assertFailureNames(withVariables("RAFTSMAN_TASKTRACKER_NODE_GRUOP=mail"), "RAFTSMAN_TASKTRACKER_NODE_GRUOP");
        assertFailureNames(application.withSystemProperties("raftsman.client.patience=1s"), "raftsman.client.patience");
    }

    @Test
    void variablesOfOtherProgramsAndOfKubernetesAreAllowed() {
        withVariables(
                        "RAFTSMAN_TOKEN=rft_x",
                        "RAFTSMAN_BINARY=/bin/raftsman",
                        "RAFTSMAN_SERVICE_HOST=127.0.0.1",
                        "RAFTSMAN_SERVICE_PORT_CLIENT=5870",
                        "RAFTSMAN_PORT=tcp://127.0.0.1:5870",
                        "RAFTSMAN_PORT_5870_TCP_ADDR=127.0.0.1",
                        "RAFTSMAN_CLIENT_SERVICE_HOST=127.0.0.1",
                        "RAFTSMAN_CLIENT_SERVICE_PORT_HTTP=5870",
                        "RAFTSMAN_TASKTRACKER_PORT=tcp://127.0.0.1:8081",
                        "RAFTSMAN_TASKTRACKER_MAIL_PORT_8081_TCP_PROTO=tcp",
                        "RAFTSMAN_TASKTRACKER_HTTP=8081",
                        "RAFTSMAN_TASKTRACKER_TOKEN=rft_x",
                        "RAFTSMAN_TASKTRACKER_NODE_GROUP=mail",
                        "RAFTSMAN_TASKTRACKER_DRAINTIMEOUT=1ms",
                        "RAFTSMAN_TASKTRACKER_LABELS_GPU=a100")
                .withSystemProperties("raftsman.binary=/bin/raftsman")
                .run(context -> assertThat(context.getBean(RaftsmanProperties.class)
                                .tasktracker()
                                .nodeGroup())
                        .isEqualTo("mail"));
    }

    @Test
    void relaxedNamesMapKeysAndEmptySectionsAreAllowed() {
        application
                .withPropertyValues(
                        "raftsman.client=",
                        "raftsman.tasktracker.nodeGroup=mail",
                        "raftsman.tasktracker.copy_logs=false",
                        "raftsman.tasktracker.labels[a/b]=c",
                        "raftsman.tasktracker.groups.eu.mail.concurrency=1",
                        "raftsman-shop.name=other")
                .run(context -> assertThat(context).hasNotFailed());
    }

    @Test
    void knownPropertiesAreThoseOfTheMetadata() throws IOException {
        String classes = RaftsmanProperties.class
                .getProtectionDomain()
                .getCodeSource()
                .getLocation()
                .toString();
        String metadata = new UrlResource(classes + "META-INF/spring-configuration-metadata.json")
                .getContentAsString(StandardCharsets.UTF_8);
        assertThat(new JsonMapper().readTree(metadata).get("properties").values())
                .map(property -> property.get("name").asString())
                .containsExactlyInAnyOrderElementsOf(
                        UnknownProperties.KNOWN.stream().map(Object::toString).toList());
    }
}
