# A three-node cluster on Kubernetes. Create the secret, then apply this file:
#   kubectl create secret generic warren-cluster --from-literal=secret="$(head -c 32 /dev/urandom | base64)" --from-literal=password=...
#   kubectl apply -f warren.yaml
# A new cluster creates the user `warren` with that password, because guest could log in only from inside a pod.
#
# The first three pods form the cluster together. Confirmed messages are stored on the volumes, so they survive even if all pods
# are lost at the same time. A pod that loses its volume rejoins by itself. The chart in ha/deploy/helm has more features.
apiVersion: v1
kind: ServiceAccount
metadata: {name: warren, labels: {app: warren}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: warren, labels: {app: warren}}
rules:    # A pod reads its StatefulSet to tell a scale-down from a restart.
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [warren], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: warren, labels: {app: warren}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: warren}
subjects: [{kind: ServiceAccount, name: warren}]
---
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
      serviceAccountName: warren
      terminationGracePeriodSeconds: 604800 # A pod waits until its replicas have moved, or the others have caught up.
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
              --set node.name=warren@$HOSTNAME
              --set data_dir=/var/lib/warren --set listeners.tcp.default=5672 --set management.tcp=15672
              --set management.socket=/var/lib/warren/warren.sock
              --set cluster.listen=25672 --set cluster.secret_file=/etc/warren/secret
              --set cluster_formation.peer_discovery_backend=k8s --set cluster_formation.k8s.service_name=warren-nodes
              --set cluster_formation.target_cluster_size_hint=3 --set cluster.rejoin_after_removal=true
              --set cluster.founders_timeout_ms=0
          env:
            - {name: WARREN_POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: WARREN_STRICT_PERMISSIONS, value: "true"}
            - {name: RABBITMQ_DEFAULT_USER, value: warren}
            - {name: RABBITMQ_DEFAULT_PASS, valueFrom: {secretKeyRef: {name: warren-cluster, key: password}}}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: management, containerPort: 15672}
            - {name: link, containerPort: 25672}
          startupProbe:
            httpGet: {path: /health/live, port: management}
            periodSeconds: 1
            failureThreshold: 300
            terminationGracePeriodSeconds: 30
          livenessProbe:
            httpGet: {path: /health/live, port: management}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
            terminationGracePeriodSeconds: 30
          readinessProbe: {httpGet: {path: /health/ready, port: management}, periodSeconds: 2, timeoutSeconds: 2}
          lifecycle:    # Waits for the other pods' replicas before a restart, and leaves the cluster in a scale-down.
            preStop: {exec: {command: [/usr/share/warren/ha/deploy/kubernetes/pod, pre-stop]}}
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
