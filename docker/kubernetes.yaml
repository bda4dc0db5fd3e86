# Three servers that are one service.
#
#   docker build --file docker/Dockerfile --tag meetpoint:0.2.0 .
#   kubectl create secret generic meetpoint --from-literal=servers-secret="$(openssl rand -hex 32)"
#   kubectl apply --filename docker/kubernetes.yaml
#   kubectl exec meetpoint-0 -- meetpoint servers
#
# The pods use the network of their machines, so that nodes anywhere reach STUN and the relay. For nodes outside of the private
# network add MEETPOINT_SEEDS, and MEETPOINT_EXTERNAL_IP where the machines are behind a 1:1 NAT.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meetpoint
spec:
  replicas: 3
  serviceName: meetpoint-servers
  # The first server founds the service when the others have answered.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: meetpoint}
  template:
    metadata:
      labels: {app: meetpoint}
    spec:
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Kubernetes' variables for the service `meetpoint` would have the same prefix as the program's own.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: server
          # The image of docker/Dockerfile, with a tag of its own for each version: machines keep an image by its tag. Replace
          # `meetpoint` by its place in your registry, or load it on every machine.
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
          ports:
            - {name: http, containerPort: 8080}
            - {name: raft, containerPort: 8081}
            - {name: stun, containerPort: 3478, protocol: UDP}
          # A large registry is checked before the server answers.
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
# Gives the servers DNS names by which they find each other, also before they are ready.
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
# The service for nodes and operators. Any server proxies them to the leader. Nodes in the cluster find the service by the port's name:
# `meetpoint node --seeds-of meetpoint.NAMESPACE`.
apiVersion: v1
kind: Service
metadata:
  name: meetpoint
spec:
  selector: {app: meetpoint}
  ports:
    - {name: meetpoint, port: 8080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meetpoint
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: meetpoint}
