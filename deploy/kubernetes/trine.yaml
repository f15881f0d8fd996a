# A three-node cluster that tolerates one node failure. Requires Kubernetes 1.28 or later, and three schedulable machines.
# To try it on fewer machines, delete topologySpreadConstraints below.
#
#   printf 'secret=%s\nadmin-password=%s\n' $(trine secret new) $(trine secret new) | kubectl create secret generic trine --from-env-file=/dev/stdin
#   kubectl apply -f trine.yaml
#
# The initial user is admin, and its password is the Secret's admin-password key. A new cluster does not start without that key.
# All clients must authenticate; only the metrics without names of queues and topics require no login.
# If the Secret of an existing cluster lacks the key, the cluster keeps its users and access rules. Any pod can then connect as
# guest:guest, or anonymously over Kafka and RocketMQ. See docs/operate/UPGRADING.md to restrict access.
#
# Clients connect to trine:5672, trine:5552, trine:9092, trine:9876 and trine:8081.
# Push the image to a registry that the cluster can pull from, and set the image field below.
apiVersion: v1
kind: Service
metadata:
  name: trine
  labels: {app.kubernetes.io/name: trine}
spec:
  selector: {app.kubernetes.io/name: trine}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: stream, port: 5552, targetPort: stream}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: nameserver, port: 9876, targetPort: nameserver}
    - {name: rocketmq-grpc, port: 8081, targetPort: rocketmq-grpc}
    - {name: http, port: 15672, targetPort: http}
---
# This headless Service gives each pod a DNS name before it is ready, because the nodes must reach each other to start.
apiVersion: v1
kind: Service
metadata:
  name: trine-nodes
  labels: {app.kubernetes.io/name: trine}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: trine}
  ports:
    - {name: nodes, port: 7400, targetPort: nodes}
    - {name: broker, port: 10911, targetPort: broker}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trine
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: trine}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: trine
  labels: {app.kubernetes.io/name: trine}
spec:
  serviceName: trine-nodes
  replicas: 3
  ordinals: {start: 1} # node IDs start at 1
  podManagementPolicy: Parallel # the nodes of a new cluster wait for each other
  minReadySeconds: 40 # a restarted pod leads its partitions again before the next one restarts
  selector:
    matchLabels: {app.kubernetes.io/name: trine}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trine}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "15692"
        prometheus.io/path: /metrics # for each queue and topic, use /metrics/all and set TRINE_HTTP_METRICS_ANONYMOUS=true
    spec:
      enableServiceLinks: false # Trine would read the injected TRINE_* variables as settings
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          minDomains: 3 # at most one pod per machine
          nodeTaintsPolicy: Honor # a tainted control plane does not count as a machine
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: trine}
      containers:
        - name: trine
          image: trine:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: TRINE_NODE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: TRINE_ADVERTISE, value: $(POD_NAME).trine-nodes.$(POD_NAMESPACE).svc}
            - {name: TRINE_LISTEN, value: "0.0.0.0:7400"}
            - {name: TRINE_PEERS, value: "1=trine-1.trine-nodes:7400,2=trine-2.trine-nodes:7400,3=trine-3.trine-nodes:7400"}
            - name: TRINE_SECRET
              valueFrom: {secretKeyRef: {name: trine, key: secret}}
            - {name: RABBITMQ_USERNAME, value: admin}
            - name: RABBITMQ_PASSWORD
              valueFrom: {secretKeyRef: {name: trine, key: admin-password, optional: true}}
            # A restarted pod leads partitions again only after its old address has left the clients' DNS caches.
            - {name: TRINE_KAFKA_SETTINGS, value: "leader.imbalance.check.interval.seconds=35"}
            - {name: TRINE_HTTP_METRICS, value: "0.0.0.0:15692"}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: stream, containerPort: 5552}
            - {name: kafka, containerPort: 9092}
            - {name: nameserver, containerPort: 9876}
            - {name: broker, containerPort: 10911}
            - {name: rocketmq-grpc, containerPort: 8081}
            - {name: http, containerPort: 15672}
            - {name: metrics, containerPort: 15692}
            - {name: nodes, containerPort: 7400}
          readinessProbe:
            # A rolling update continues only after this node's replicas have caught up.
            httpGet: {path: "/readyz?replicas=in-sync", port: http}
            timeoutSeconds: 5
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
