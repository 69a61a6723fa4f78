# Three pods that start a cluster together. They keep their votes when they restart, also at other addresses. Other pods
# of the namespace can join with the secret and MIDGE_JOIN=midge. If they have a state directory, as in the image of
# Dockerfile, also give them MIDGE_VOTER=never: otherwise they may get the votes, and end with them.
#
#   midge keygen | kubectl create secret generic midge --from-file=key=/dev/stdin
#   kubectl apply -f kubernetes-statefulset.yaml && kubectl exec midge-0 -- midge members
#
# Dockerfile builds the image. Never restore a volume from a snapshot, and before `kubectl delete pod --force`, make
# sure that the machine of the pod is off: two pods with the same state can make two leaders.
# Before you scale down, roll out MIDGE_ON_TERM=leave. Otherwise the pods that go may keep most votes, and nobody leads.
apiVersion: v1
kind: Service
metadata: {name: midge}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # pods join through these addresses before they are ready
  selector: {app: midge}
  ports:
  - {port: 6434, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: midge}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: midge}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: midge}
spec:
  serviceName: midge
  replicas: 3
  podManagementPolicy: Parallel # the founders wait for each other
  selector:
    matchLabels: {app: midge}
  template:
    metadata:
      labels: {app: midge}
      annotations: # without this, the Cluster Autoscaler never removes a machine with such a pod
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: api
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 45 # a voter hands over its vote in about a second, and in 30 s at most
      securityContext:
        runAsUser: 65534
        runAsNonRoot: true
        fsGroup: 65534 # without this, only root could read the key, and write to a new volume
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # no two pods on one machine, if there are enough machines
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: midge}
      containers:
      - name: midge
        image: localhost/midge # load it into the machines, or name your registry here
        imagePullPolicy: IfNotPresent
        command: [midge, agent]
        env:
        - {name: MIDGE_BOOTSTRAP_MEMBERS, value: "midge-0.midge,midge-1.midge,midge-2.midge"}
        - {name: MIDGE_STATE_DIR, value: /var/lib/midge}
        - {name: MIDGE_KEEP_VOTE, value: "yes"}
        - {name: MIDGE_KEY_FILE, value: /etc/midge/key}
        - {name: MIDGE_METRICS, value: "[::]:6435"} # also IPv4
        # Pods on one machine fail together, so the leader has to spread the votes over the machines.
        - {name: ZONE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: MIDGE_TAG, value: zone=$(ZONE)}
        readinessProbe:
          httpGet: {path: /readyz, port: 6435}
        livenessProbe:
          httpGet: {path: /healthz, port: 6435}
          timeoutSeconds: 5
        resources: # without a limit for the CPU, which would pause the agent
          requests: {cpu: 10m, memory: 16Mi}
          limits: {memory: 64Mi}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: state, mountPath: /var/lib/midge}
        - {name: api, mountPath: /run/midge}
        - {name: key, mountPath: /etc/midge}
      volumes:
      - {name: key, secret: {secretName: midge, defaultMode: 0440}}
      - {name: api, emptyDir: {}}
  volumeClaimTemplates:
  - metadata: {name: state}
    spec:
      accessModes: [ReadWriteOncePod]
      resources:
        requests: {storage: 1Gi} # the agent needs less than 1 MiB
