# A pod of the client that waits for two ports, as charts do before a migration. The second one never opens.
apiVersion: v1
kind: Pod
metadata: { name: waiter }
spec:
  serviceAccountName: client
  terminationGracePeriodSeconds: 1
  initContainers:
    - name: wait
      image: busybox:1.36
      command:
        - sh
        - -c
        - |
          for host in postgresql down; do
            until nc -w 10 $host 5432 -e true 2> /dev/null; do echo $host is closed; sleep 0.5; done
            echo $host is open
          done
  containers: [{ name: main, image: "busybox:1.36", command: [sleep, "3600"] }]
