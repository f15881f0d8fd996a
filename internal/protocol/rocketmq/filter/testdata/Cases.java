import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;

import org.apache.rocketmq.filter.FilterFactory;
import org.apache.rocketmq.filter.expression.EvaluationContext;
import org.apache.rocketmq.filter.expression.Expression;

/**
 * Prints what RocketMQ's own filter makes of expressions: of those below, and of 1,000 that are put together by chance.
 * Each line is an expression and, for each of the messages named first, 1 where it is wanted; or why it is refused.
 *
 * java -cp 'LIBRARIES OF 5.3.3/*' Cases.java >cases.txt
 */
public class Cases {
    static final String[] VALUES = {null, "5", "-3", "3000000000", "3.5", " 7 ", "hello", "true", "TRUE", "1e3", "NaN",
        "nan", "0x1p3", "5d", "Infinity", "inf", "+5", "-0.0", "0.0", "it's", "1_000", "99999999999999999999", "1e999", "x", ".5", "5."};

    static final String WRITTEN = """
        a
        NOT a
        a = 5
        a=5 AND b<>5 Or c>5
        a <> 5
        5 = a
        TRUE = a
        a = TRUE
        a = b
        a <> b
        a > b
        a >= b
        a IS NULL
        a is not null
        NOT a IS NULL
        NOT (a IS NULL)
        NOT a = 5
        NOT (a = 5)
        a BETWEEN 2 AND 10
        a NOT BETWEEN 2 AND 10
        a BETWEEN -5 AND 5
        a BETWEEN 10 AND 2
        a BETWEEN 'a' AND 'b'
        a BETWEEN 'b' AND 'a'
        a BETWEEN NULL AND 3
        a BETWEEN TRUE AND FALSE
        a BETWEEN 'x' AND 3
        a BETWEEN b AND c
        a IN ('5', 'hello', 'it''s')
        a NOT IN ('5', 'hello')
        a IN ('1','2','3','4','5','x')
        a IN (5)
        a IN ()
        5 IN ('5')
        (a) IN ('5')
        a CONTAINS 'l'
        a NOT CONTAINS 'l'
        a CONTAINS ''
        a NOT CONTAINS ''
        a CONTAINS 5
        a STARTSWITH 'he'
        a NOT STARTSWITH 'he'
        a ENDSWITH 'lo'
        a NOT ENDSWITH 'lo'
        'hello' CONTAINS 'l'
        a CONTAINS 'l' CONTAINS 'l'
        a > 3.4
        a < 3.6E0
        a > 5L
        a > 5000000000
        a = 3.5
        a = 0.0
        a = 0
        a = -0.5
        a = 007
        a = 5.
        a = .5
        a = 5E
        a = 1a
        a > 9223372036854775807
        a > 9223372036854775808
        a > -9223372036854775808
        a > 1e999
        a > 'x'
        a > TRUE
        a > (b = 5)
        a = (b = 5)
        a = NULL
        NULL = a
        NULL
        TRUE
        FALSE OR TRUE
        5
        'x'
        -a
        -a = 5
        - 'x' IS NULL
        +a = 5
        a = +5
        a = - -5
        a = 5 garbage
        a = 5 )
        a = 5 b = 6
        a = 5 !
        a != 5
        a == 5
        a = 5 && b = 5
        a = "5"
        a = '5
        a = 5 NOT
        a = 5 IS
        a IS 5
        a = 5 AND
        a AND BETWEEN 2 AND 10
        AND
        ()
        (a = 5
        a = 5 -- comment
        a /* comment * / ** */ = 5
        a /* comment = 5
        a.b = 5
        a-b = 5
        $a_1 = 5 OR TRUE
        é = 5
        a = 'é'
        TRUE = 5
        5 = TRUE
        5 = 5.5
        5 = 5L
        'x' = 'x'
        'x' <> 'y'
        5 > 4
        a > 3 > 2
        a = 5 = TRUE
        a = 5 = b
        a = 1 OR a = 2 OR a IS NULL
        a = 5 OR TRUE
        TRUE OR a = 5
        a IS NOT NULL AND a > 3
        FALSE AND a > 3
        a > 3 AND FALSE
        now > 5
        """;

    static final Random random = new Random(92);

    static String any(String... of) {
        return of[random.nextInt(of.length)];
    }

    static String operand() {
        return any("a", "a", "b", "c", "d", "5", "-3", "3.5", "3000000000", "1e3", "TRUE", "'x'", "'5'", "'hello'");
    }

    static String number() {
        return any("a", "a", "b", "c", "d", "5", "-3", "3.5", "3000000000", "1e3");
    }

    static String condition(int depth) {
        if (depth > 0 && random.nextInt(3) > 0) {
            String l = condition(depth - 1), r = condition(depth - 1);
            return switch (random.nextInt(6)) {
                case 0 -> "NOT (" + l + ")";
                case 1 -> "(" + l + ") = (" + r + ")";
                case 2, 3 -> "(" + l + ") AND " + r;
                default -> l + " OR (" + r + ")";
            };
        }
        return switch (random.nextInt(8)) {
            case 0 -> any("a", "b", "c", "d") + any(" IS NULL", " IS NOT NULL");
            case 1 -> number() + any(" ", " NOT ") + "BETWEEN " + number() + " AND " + number();
            case 2 -> any("a", "b", "c", "d") + any(" ", " NOT ") + "IN (" + any("'5'", "'x', 'hello'") + ")";
            case 3 -> operand() + any(" ", " NOT ") + any("CONTAINS", "STARTSWITH", "ENDSWITH") + any(" 'l'", " 'h'", " '5'");
            case 4, 5 -> operand() + any(" = ", " <> ") + operand();
            default -> number() + any(" > ", " >= ", " < ", " <= ") + number();
        };
    }

    public static void main(String[] args) throws Exception {
        List<Map<String, String>> messages = new ArrayList<>();
        for (String a : VALUES) {
            Map<String, String> m = new HashMap<>();
            if (a != null)
                m.put("a", a);
            for (String name : new String[] {"b", "c", "d"}) {
                String v = any(VALUES);
                if (v != null)
                    m.put(name, v);
            }
            messages.add(m);
            StringBuilder line = new StringBuilder("message");
            for (String name : new String[] {"a", "b", "c", "d"})
                if (m.containsKey(name))
                    line.append("\t" + name + "=" + m.get(name));
            System.out.println(line);
        }
        List<String> expressions = new ArrayList<>(List.of(WRITTEN.trim().split("\n")));
        for (int i = 0; i < 1000; i++)
            expressions.add(condition(2));
        for (String e : expressions)
            System.out.println(e + "\t" + verdict(e, messages));
    }

    static String verdict(String expression, List<Map<String, String>> messages) {
        Expression compiled;
        try {
            compiled = FilterFactory.INSTANCE.get("SQL92").compile(expression);
        } catch (Exception e) {
            return "refused " + e.getMessage().split("\n")[0];
        }
        StringBuilder said = new StringBuilder();
        for (Map<String, String> m : messages) {
            Object wanted = null;
            try {
                wanted = compiled.evaluate(new EvaluationContext() {
                    public Object get(String name) {
                        return m.get(name);
                    }

                    public Map<String, Object> keyValues() {
                        return new HashMap<>(m);
                    }
                });
            } catch (Throwable e) {
                // as brokers do: it is logged, and the message not given
            }
            said.append(Boolean.TRUE.equals(wanted) ? '1' : '0');
        }
        return said.toString();
    }
}
