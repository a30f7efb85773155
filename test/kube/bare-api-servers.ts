/**
 * Dual-stack API servers on loopback, without nodes. Sets KUBECONFIG for this process.
 */
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createCertificate, createCertificateAuthority } from '#codec'
import { freePort } from '../e2e-agent/server-process.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'

const STORAGE_CLASS = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'disk', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
  provisioner: 'none',
}
const CONTROLLERS = 'serviceaccount,resourcequota,deployment,replicaset,statefulset,job'
const PATIENCE = { timeoutMs: 90_000, pollMs: 500 }

export class BareApiServers {
  readonly #programs = new Programs()
  readonly #folder = mkdtempSync(join(tmpdir(), 'hanse-api-'))

  /**
   * Adds an administrator's context, and `CONTEXT-viewer` for the user `viewer`, who may do only what a test grants.
   *
   * @param enforce - the Pod Security level of all namespaces except kube-system
   * @param options.createsPods - also runs the workload controllers, calls webhooks and requires ServiceAccounts
   * @param options.program - another kube-apiserver than the one in PATH, with any further flags
   * @returns the address, and a certificate that is valid for any server on 127.0.0.1
   */
  async start(context: string, enforce: string, { createsPods = false, program = 'kube-apiserver' } = {}) {
    process.env.KUBECONFIG = join(this.#folder, 'kubeconfig')
    process.env.KUBECACHEDIR = join(this.#folder, 'cache')
    const path = (name: string) => join(this.#folder, `${context}-${name}`)
    const kubectl = (words: string, input = '') =>
      execFileSync('kubectl', words.split(' '), { input, stdio: 'pipe', timeout: 30_000 })
    const [etcd, port, token] = [`http://127.0.0.1:${await freePort()}`, await freePort(), randomUUID()]
    const [server, viewerToken] = [`https://127.0.0.1:${port}`, randomUUID()]
    const run = (command: string) => this.#programs.start(context, command.split(/\s+/))
    const ca = createCertificateAuthority({})
    const certificate = createCertificate({ ca, commonName: 'loopback', ipAddresses: ['127.0.0.1'] })
    const configuration = {
      apiVersion: 'pod-security.admission.config.k8s.io/v1',
      kind: 'PodSecurityConfiguration',
      defaults: { enforce },
      exemptions: { namespaces: ['kube-system'] },
    }
    const plugins = [{ name: 'PodSecurity', configuration }]
    const admission = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'AdmissionConfiguration', plugins }
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    writeFileSync(path('admission'), JSON.stringify(admission))
    writeFileSync(path('key'), privateKey.export({ type: 'pkcs1', format: 'pem' }))
    writeFileSync(path('tokens'), `${token},admin,1,system:masters\n${viewerToken},viewer,2,viewers\n`)
    writeFileSync(path('ca'), ca.certPem)
    writeFileSync(path('tls-cert'), certificate.certPem)
    writeFileSync(path('tls-key'), certificate.keyPem)
    for (const command of [
      `etcd --data-dir=${path('data')} --listen-client-urls=${etcd} --advertise-client-urls=${etcd}
        --listen-peer-urls=http://127.0.0.1:0 --unsafe-no-fsync`,
      `${program} --etcd-servers=${etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port=${port}
        --endpoint-reconciler-type=none --token-auth-file=${path('tokens')}
        --tls-cert-file=${path('tls-cert')} --tls-private-key-file=${path('tls-key')}
        --authorization-mode=RBAC --allow-privileged --admission-control-config-file=${path('admission')}
        ${createsPods ? '' : '--disable-admission-plugins=ServiceAccount,MutatingAdmissionWebhook,ValidatingAdmissionWebhook'}
        --service-account-key-file=${path('key')} --service-account-signing-key-file=${path('key')}
        --service-account-issuer=test --service-cluster-ip-range=10.78.0.0/24,fd00:78::/112`,
    ])
      run(command)
    kubectl(`config set-cluster ${context} --server=${server} --certificate-authority=${path('ca')}`)
    for (const [name, secret] of [
      [context, token],
      [`${context}-viewer`, viewerToken],
    ]) {
      kubectl(`config set-credentials ${name} --token=${secret}`)
      kubectl(`config set-context ${name} --cluster=${context} --user=${name}`)
    }
    const isReady = () => kubectl(`--context=${context} get --raw /readyz`)
    await eventually('the API server is ready', isReady, PATIENCE)
    kubectl(`--context=${context} create --filename=-`, JSON.stringify(STORAGE_CLASS))
    if (createsPods) {
      writeFileSync(path('config'), kubectl(`--context=${context} config view --minify --flatten`))
      run(`kube-controller-manager --kubeconfig=${path('config')} --controllers=${CONTROLLERS}
        --leader-elect=false --secure-port=0`)
      await eventually(
        'the controllers run',
        () => kubectl(`--context=${context} get serviceaccount/default`),
        PATIENCE,
      )
    }
    return { server, caPem: ca.certPem, certificate }
  }

  async stop(): Promise<void> {
    await this.#programs.stop()
    rmSync(this.#folder, { recursive: true })
  }
}
