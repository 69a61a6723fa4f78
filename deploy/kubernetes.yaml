# Pods that find each other through the service `midge`. A config map has the claim. So if most voters or all pods are
# lost, there is a leader again after about 75 s.
#
#   midge keygen | kubectl create secret generic midge --from-file=key=/dev/stdin
#   kubectl apply -f kubernetes.yaml && kubectl exec deploy/midge -- midge members
#
# The command for the claim needs a shell and curl, so take the second image of Dockerfile.
#
# To remove the cluster, first end its pods, which need their service account until then:
#
#   kubectl delete deployment midge --cascade=foreground
#   kubectl delete -f kubernetes.yaml --ignore-not-found && kubectl delete configmap midge-default
apiVersion: v1
kind: ServiceAccount
metadata: {name: midge}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: midge}
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [create]}
# The map is called midge-CLUSTER. If you set MIDGE_CLUSTER, change this name to the one in the log.
- {apiGroups: [""], resources: [configmaps], resourceNames: [midge-default], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: midge}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: midge}
subjects:
- {kind: ServiceAccount, name: midge}
---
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
apiVersion: apps/v1
kind: Deployment
metadata: {name: midge}
spec:
  replicas: 3
  selector:
    matchLabels: {app: midge}
  template:
    metadata:
      labels: {app: midge}
      annotations: # without this, the Cluster Autoscaler never removes a machine with such a pod
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "state,api"
    spec:
      serviceAccountName: midge
      terminationGracePeriodSeconds: 45 # a voter hands over its vote in about a second, and in 30 s at most
      securityContext:
        runAsUser: 65534
        runAsNonRoot: true
        fsGroup: 65534 # may read the key
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: midge
        image: localhost/midge:curl # load it into the machines, or name your registry here
        imagePullPolicy: IfNotPresent
        command: [midge, agent]
        env:
        - {name: MIDGE_JOIN, value: midge}
        - {name: MIDGE_KEY_FILE, value: /etc/midge/key}
        - {name: MIDGE_METRICS, value: "[::]:6435"} # also IPv4
        - {name: MIDGE_BOOTSTRAP_CMD, value: midge-claim-configmap}
        # A voter needs a state. It survives the container, but not the pod. So a pod that ends has to leave.
        - {name: MIDGE_STATE_DIR, value: /var/lib/midge}
        - {name: MIDGE_ON_TERM, value: leave}
        # After a power cut, the same pods return at other addresses. Nobody copies the state of a pod.
        - {name: MIDGE_KEEP_VOTE, value: "yes"}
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
      - {name: state, emptyDir: {}}
      - {name: api, emptyDir: {}}
