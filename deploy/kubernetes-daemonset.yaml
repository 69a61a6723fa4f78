# One agent on each machine of a Kubernetes cluster, for all programs there. Pods that use it mount /run/midge of the
# machine, and need `supplementalGroups: [6434]` if they do not run as root. The agents use the network of the machine.
# A config map has the claim. So if most voters or all machines are lost, there is a leader again after about 75 s.
#
#   midge keygen | kubectl create secret generic midge --from-file=key=/dev/stdin
#   kubectl apply -f kubernetes-daemonset.yaml && kubectl exec daemonset/midge -- midge members
#
# The command for the claim needs a shell and curl, so take the second image of Dockerfile. The namespace has
# to admit pods with hostNetwork and hostPath.
#
# To remove the cluster, first end its pods, which need their service account until then. At last, remove /var/lib/midge
# on each machine:
#
#   kubectl delete daemonset midge --cascade=foreground
#   kubectl delete -f kubernetes-daemonset.yaml --ignore-not-found && kubectl delete configmap midge-default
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
kind: DaemonSet
metadata: {name: midge}
spec:
  selector:
    matchLabels: {app: midge}
  template:
    metadata:
      labels: {app: midge}
      annotations: # without this, the Cluster Autoscaler removes an empty machine without SIGTERM to its agent
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "true"
    spec:
      serviceAccountName: midge
      terminationGracePeriodSeconds: 45 # a voter hands over its vote in about a second, and in 30 s at most
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      securityContext:
        runAsUser: 0 # the directories of the machine belong to root
        runAsGroup: 6434 # may use the API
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
        # The state stays on the machine, so a new pod there is the same voter. If machines come and go, add
        # MIDGE_ON_TERM=leave, and read "Machines in Kubernetes" in docs/deploy.md.
        - {name: MIDGE_STATE_DIR, value: /var/lib/midge}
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
      - {name: key, secret: {secretName: midge, defaultMode: 0400}}
      - {name: state, hostPath: {path: /var/lib/midge, type: DirectoryOrCreate}}
      - {name: api, hostPath: {path: /run/midge, type: DirectoryOrCreate}}
