import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/**
 * Records the principals that Kafka derives from certificate subjects.
 *
 * java -Dfile.encoding=UTF-8 -cp kafka-clients-4.1.0.jar RecordMapping.java > mapping.txt
 */
public class RecordMapping {
    static final String[] SUBJECTS = {
        "CN=Duke,OU=ServiceUsers,O=Org,C=US",
        "CN=app,OU=Unit,DC=example,DC=com",
        "EMAILADDRESS=ann@example.com,CN=Ann,UID=ann1,SERIALNUMBER=7,STREET=a,L=b,ST=c",
        "CN=Doe\\, Jo/e \\#1 a\\=b \\<\\>\\;\\+\\\"\\\\,O=\\ \\ x\\ \\ ",
        "CN=a+OU=b,O=c",
        "CN=ADM\u0130N Stra\u00dfe",
        "CN=#14026162,OU=#020105", // T61String and INTEGER
    };

    static final String[] RULES = {
        "DEFAULT",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),DC=(.*?),DC=(.*?)$/$1@$3.$4/U,DEFAULT",
        "RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L",
        " ,RULE:(?i)cn=(?<name>[^,]+).*/${name}\\/\\$\\\\x/U ,, ",
        "RULE:CN=(.*)/$1/L",
        "RULE:(.*)/x$1/",
        "RULE:^(.*)$/x$1/",
        "RULE:CN=(.*?)/<$1>/",
        "RULE:.*?/-/",
        "RULE:^CN=(\\w)|^...|.+?/$1./",
        "RULE:CN=(\\w+),(OU=S\\w+)?.*/$2$12$01$0/",
        "RULE:CN=(\\w+).*/$1@$4/",
        "RULE:.*Jo\\/e.*$/joe/,RULE:CN=Duke/partial/",
        "RULE:",
        "RULE:a/b",
        "RULE:a/b/LU",
        "RULE:a/b/c,DEFAULT",
        "DEFAULT DEFAULT",
        "default",
        "RULE:(/a/",
    };

    public static void main(String[] args) {
        for (String subject : SUBJECTS)
            System.out.println("subject\t" + HexFormat.of().formatHex(new X500Principal(subject).getEncoded()));
        for (String rules : RULES) {
            SslPrincipalMapper mapper;
            try {
                mapper = SslPrincipalMapper.fromRules(rules);
            } catch (IllegalArgumentException e) {
                System.out.println("invalid\t" + rules);
                continue;
            }
            StringBuilder line = new StringBuilder("rules\t" + rules);
            for (String subject : SUBJECTS) {
                try {
                    line.append("\t" + mapper.getName(new X500Principal(new X500Principal(subject).getEncoded()).getName()));
                } catch (java.io.IOException e) {
                    line.append("\t(none)");
                }
            }
            System.out.println(line);
        }
    }
}
