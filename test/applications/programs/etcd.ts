/**
 * etcd with a certificate for each peer. A member rejects a peer whose certificate does not resolve to its source IP.
 */
import { DATABASE_IMAGE } from '../../kube/images.ts'
import type { Program } from '../program.ts'

const NEW_CERTIFICATE = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'

/** The story's steps for etcd. */
export const program: Program = {
  image: DATABASE_IMAGE,
  version: 'etcd --version | sed -n 1p',
  suggestions: ['client etcd', 'etcd etcd-headless'],
  members: {
    run: "etcdctl endpoint health --cluster 2>&1 | sed 's/: successfully.*//'",
    expected: /^(http:\/\/etcd-\d\S+ is healthy\n?){3}$/,
  },
  queries: {
    'the member list': {
      run: 'etcdctl member list | cut -d " " -f 2-4',
      expected: /^(started, etcd-\d, https:.*\n?){3}$/,
    },
    'a lock, which uses a lease and a stream': { run: 'etcdctl lock example echo locked', expected: /^locked$/ },
  },
  async configure(app) {
    if (await app.kubectl('get secret etcd-peers --ignore-not-found')) return
    await app.sh(`set -e; mkdir etcd-peers; cd etcd-peers
      ${NEW_CERTIFICATE} -subj /CN=ca -keyout ca.key -out ca.crt
      for name in etcd-{0,1,2}; do
        ${NEW_CERTIFICATE} -subj /CN=$name -keyout $name.key -out $name.crt -CA ca.crt -CAkey ca.key \\
          -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$name.etcd-headless.etcd.svc.cluster.local
      done; rm ca.key`)
    await app.kubectl('create secret generic etcd-peers --from-file etcd-peers')
  },
  async failOver(app) {
    const leader = await app.exec(`etcdctl endpoint status --cluster | grep ', true, ' | grep -o 'etcd-[0-9]'`)
    await app.without(leader, () => app.untilWritesSucceed())
  },
}
