# A command beside the pods of kubernetes.yaml, such as a migration. It joins their fleet as a guest.
#
#   kubectl create -f deploy/kubernetes-job.yaml
#
# A CronJob takes the same template.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: peerage-job-
spec:
  backoffLimit: 2
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # The network policy admits this label. With that of the web pods, the Job would get requests.
      labels: {app: peerage-job}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: job
          image: peerage-demo:latest
          command: ["python", "-m", "peerage", "clear", "pages", "--all"]
          env:
            - {name: ENABLE_PEERS, value: "true"}
            - {name: PEERS, value: "peerage-peers"}
            - {name: PEER_ROLE, value: "guest"}
            - {name: PEER_PORT, value: "7946"}
            - {name: PEER_PORT_RANGE, value: "3"}
            # The workers connect to the Job too.
            - name: PEER_ADVERTISE_ADDR
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: PEER_SECRET
              valueFrom:
                secretKeyRef: {name: peerage, key: PEER_SECRET}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: ["ALL"]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
