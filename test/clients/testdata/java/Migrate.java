import liquibase.Scope;
import liquibase.command.CommandScope;
import liquibase.resource.DirectoryResourceAccessor;
import java.nio.file.Path;
import org.flywaydb.core.Flyway;

/** Has a tool apply a folder of migrations, with its default settings. The arguments are the tool, the URL and the folder. */
public class Migrate {
    public static void main(String[] args) throws Exception {
        String url = args[1], folder = args[2];
        if (args[0].equals("flyway")) {
            Flyway.configure().dataSource(url, null, null).locations("filesystem:" + folder).load().migrate();
            return;
        }
        System.setProperty("liquibase.analytics.enabled", "false"); // tests report to nobody
        Scope.child(Scope.Attr.resourceAccessor, new DirectoryResourceAccessor(Path.of(folder)), () ->
            new CommandScope("update").addArgumentValue("url", url).addArgumentValue("changelogFile", "changelog.yaml").execute());
    }
}
