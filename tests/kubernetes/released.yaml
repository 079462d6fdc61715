# ha/deploy/kubernetes/warren.yaml as it was released with fixed node IDs. A test upgrades from it.
apiVersion: v1
kind: Service
metadata: {name: warren-nodes, labels: {app: warren}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Nodes must resolve each other's names before they can become ready.
  selector: {app: warren}
  ports:
    - {name: link, port: 25672}
---
apiVersion: v1
kind: Service
metadata: {name: warren, labels: {app: warren}}
spec:
  selector: {app: warren}
  ports:
    - {name: amqp, port: 5672}
    - {name: management, port: 15672}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: warren}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: warren}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: warren, labels: {app: warren}}
spec:
  serviceName: warren-nodes
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: warren}}
  template:
    metadata: {labels: {app: warren}}
    spec:
      terminationGracePeriodSeconds: 360
      securityContext: {runAsNonRoot: true, runAsUser: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: warren}}}
      containers:
        - name: warren
          image: warren
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: ["/bin/sh", "-c"]
          args:
            - >-
              exec /usr/bin/warrend
              --set node.id=$((${HOSTNAME##*-} + 1)) --set node.name=warren@$HOSTNAME
              --set data_dir=/var/lib/warren --set listeners.tcp.default=5672 --set management.tcp=15672
              --set management.socket=/var/lib/warren/warren.sock
              --set cluster.listen=25672 --set cluster.secret_file=/etc/warren/secret
              --set cluster.peers.1=warren-0.warren-nodes:25672 --set cluster.peers.2=warren-1.warren-nodes:25672
              --set cluster.peers.3=warren-2.warren-nodes:25672
          env:
            - {name: RABBITMQ_DEFAULT_USER, value: warren}
            - {name: RABBITMQ_DEFAULT_PASS, valueFrom: {secretKeyRef: {name: warren-cluster, key: password}}}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: management, containerPort: 15672}
            - {name: link, containerPort: 25672}
          startupProbe: {httpGet: {path: /health/live, port: management}, periodSeconds: 1, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /health/live, port: management}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
          readinessProbe: {httpGet: {path: /health/ready, port: management}, periodSeconds: 2, timeoutSeconds: 2}
          lifecycle:    # A restarted pod is ready before its replicas have caught up, so wait for them before stopping.
            preStop: {exec: {command: [warrenctl, --quiet, await_online_quorum_plus_one, -t, "300"]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/warren}
            - {name: secret, mountPath: /etc/warren, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: warren-cluster, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
