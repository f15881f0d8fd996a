# The values that cannot be combined with features.yaml.
global: {imageRegistry: mirror.invalid}
fullnameOverride: mq
auth: {password: "a long $(password)"}
tls: {enabled: true, existingSecret: certificate, allowPlaintext: true}
zones: {enabled: true, source: list, racks: [a, b]}
persistence: {enabled: false}
tieredStorage: {url: s3://history, instanceCredentials: true}
topologySpreadConstraints: [{maxSkew: 2, topologyKey: rack, whenUnsatisfiable: ScheduleAnyway}]
startupProbe: {enabled: false}
livenessProbe: {enabled: false}
pdb: {create: false}
extraProtocols: [mqtt, web-mqtt, stomp, web-stomp]
service:
  type: LoadBalancer
  allowPlaintext: true
  ports: {amqp: 1, stream: 3, kafka: 2, http: 80, mqtt: 4, webMqtt: 5, stomp: 6, webStomp: 7}
externalAccess: {enabled: true, domain: mq.invalid, protocols: [rocketmq, stream, mqtt], allowPlaintext: true, service: {type: ClusterIP}}
networkPolicy: {enabled: false}
metrics: {enabled: true, serviceMonitor: {enabled: true, interval: 1m, labels: {release: prometheus}}}
serviceAccount: {create: false}
ingress: {enabled: true, hostname: console.invalid, allowPlaintext: true}
