# Runs three replicated servers on Kubernetes.
#
#   docker build --file docker/Dockerfile --tag meetpoint:0.2.0 .
#   kubectl create secret generic meetpoint --from-literal=servers-secret="$(openssl rand -hex 32)"
#   kubectl apply --filename docker/kubernetes.yaml
#   kubectl exec meetpoint-0 -- meetpoint servers
#
# The pods use host networking, so that STUN and the relay are reachable from outside Kubernetes. On
# each host, allow inbound traffic to the `ports` listed below, but keep the Raft port private. To
# serve clients outside your private network, also set MEETPOINT_SEEDS. For hosts behind a 1:1 NAT
# and for port 443, see addons/manual/high-availability.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meetpoint
spec:
  replicas: 3
  serviceName: meetpoint-servers
  # The pods must start in parallel, because the first server waits for the others to respond before
  # it bootstraps the Raft group.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: meetpoint}
  template:
    metadata:
      labels: {app: meetpoint}
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Otherwise, Kubernetes would inject MEETPOINT_* variables for the `meetpoint` Service, which
      # conflict with Meetpoint's own settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: server
          # Built from docker/Dockerfile. Use a unique tag for each version, because hosts cache
          # images by tag. Replace `meetpoint` with the path in your container registry, or load the
          # image on every host.
          image: meetpoint:0.2.0
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MEETPOINT_RAFT_ADDR
              value: $(POD_IP):8081
            - name: MEETPOINT_RAFT_ADVERTISE
              value: $(POD_NAME).meetpoint-servers:8081
            - name: MEETPOINT_JOIN
              value: meetpoint-0.meetpoint-servers:8081,meetpoint-1.meetpoint-servers:8081,meetpoint-2.meetpoint-servers:8081
            - name: MEETPOINT_RAFT_SECRET_FILE
              value: /etc/meetpoint/servers-secret
            - name: MEETPOINT_RELAY_IP
              value: auto
            - name: MEETPOINT_RELAY_SHARED_PORTS
              value: 49152-49155
            - name: MEETPOINT_ADMIT_RELAYED
              value: "true"
          ports:
            - {name: http, containerPort: 8080}
            - {name: raft, containerPort: 8081}
            - {name: stun, containerPort: 3478, protocol: UDP}
            - {name: stun-alt, containerPort: 3479, protocol: UDP}
            - {name: turn-tcp, containerPort: 3478}
            - {name: turn-tls, containerPort: 5349}
            - {name: relay-0, containerPort: 49152, protocol: UDP}
            - {name: relay-1, containerPort: 49153, protocol: UDP}
            - {name: relay-2, containerPort: 49154, protocol: UDP}
            - {name: relay-3, containerPort: 49155, protocol: UDP}
          # The server checks its database before it responds, which can take a while if the
          # database is large.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 300
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /etc/meetpoint, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: meetpoint}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
---
# A headless Service that lets the servers find each other by DNS name, even before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: meetpoint-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: meetpoint}
  ports:
    - {name: raft, port: 8081}
---
# The Service that nodes and operators connect to. Each server forwards requests to the leader.
# Nodes running in Kubernetes can discover it through the port name, using
# `meetpoint node --seeds-of meetpoint.NAMESPACE`.
apiVersion: v1
kind: Service
metadata:
  name: meetpoint
spec:
  selector: {app: meetpoint}
  ports:
    - {name: meetpoint, port: 8080, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meetpoint
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: meetpoint}
