<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>trine</groupId><artifactId>rabbitmq-4</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>com.rabbitmq.client</groupId><artifactId>amqp-client</artifactId><version>1.7.0</version></dependency>
    <dependency><groupId>com.rabbitmq</groupId><artifactId>stream-client</artifactId><version>1.13.2</version></dependency>
    <dependency><groupId>org.apache.qpid</groupId><artifactId>qpid-jms-client</artifactId><version>2.11.0</version></dependency>
    <dependency><groupId>org.springframework.amqp</groupId><artifactId>spring-rabbitmq-client</artifactId><version>4.2.1</version></dependency>
    <dependency><groupId>com.hivemq</groupId><artifactId>hivemq-mqtt-client</artifactId><version>1.4.2</version></dependency>
    <dependency><groupId>io.projectreactor.netty</groupId><artifactId>reactor-netty-core</artifactId><version>1.4.1</version></dependency>
  </dependencies>
</project>
