/**
 * Redis Cluster with three masters and three replicas. Members learn each other's addresses from their connections.
 */
import { DATABASE_IMAGE } from '../../kube/images.ts'
import type { Program } from '../program.ts'

const NODES = 'timeout 10 redis-cli -h redis cluster nodes'

/** The story's steps for Redis Cluster. */
export const program: Program = {
  image: DATABASE_IMAGE,
  version: 'redis-server --version',
  suggestions: ['client redis', 'redis redis', 'redis redis-headless'],
  members: {
    // Counts, for each address, the members that have a working link to it.
    run: `for ip in $(${NODES} | awk -F '[ :]' '{ print $2 }'); do
        timeout 10 redis-cli -h $ip cluster info | grep -o 'cluster_state:[a-z]*'
        timeout 10 redis-cli -h $ip info replication | sed -n 's/.*state=online.*/online/p'
        timeout 10 redis-cli -h $ip cluster nodes | awk '$3 !~ /fail/ { print $2, $8 }'
      done | sort | uniq -c | sed 's/^ *//'`,
    expected: /^3 online\n6 cluster_state:ok(\n6 redis-\d:6379@16379 connected){6}$/,
  },
  queries: {
    "the client's address": {
      run: "redis-cli -h redis client info | grep -oP ' addr=\\K[^:]+'",
      expected: /^client-0$/,
    },
    'redirects to every master': {
      run: 'for key in a b c; do redis-cli -c -h redis set $key $key; redis-cli -c -h redis get $key; done',
      expected: /^OK\nOK\nOK\na\nb\nc$/,
    },
  },
  async failOver(app) {
    const masters = async () =>
      (await app.exec(`${NODES} | awk '$3 ~ /master$/ { sub(/:.*/, "", $2); print $2 }'`)).split('\n')
    const [stopped = ''] = await masters()
    await app.without(await app.withPodNames(stopped), async () => {
      await app.until(
        'a replica is promoted',
        async () => (await masters()).filter((ip) => ip !== stopped).length === 3,
      )
    })
  },
}
