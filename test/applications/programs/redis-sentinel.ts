/**
 * Redis with two replicas and three Sentinels. The master reports its replicas by the source of their connections.
 */
import { DATABASE_IMAGE } from '../../kube/images.ts'
import type { Program } from '../program.ts'

/** The story's steps for Redis with Sentinel. */
export const program: Program = {
  image: DATABASE_IMAGE,
  version: 'redis-server --version',
  suggestions: ['client redis', 'redis redis'],
  members: {
    // Counts, for each address, the Sentinels that know it as a healthy master or replica, and as a peer.
    run: `for n in 0 1 2; do for list in master replicas sentinels; do
        timeout 5 redis-cli -h redis-$n.redis-headless -p 26379 sentinel $list mymaster | paste - - |
          awk '$1 == "ip" { ip = $2 } $1 == "port" { port = $2 } $1 == "flags" && $2 !~ /,/ { print ip ":" port }'
      done; done | sort | uniq -c | sed 's/^ *//'`,
    expected: /^(2 redis-\d:26379\n){3}(3 redis-\d:6379\n?){3}$/,
  },
  queries: {
    "the client's address": {
      run: "redis-cli -h $(/client/master) client info | grep -oP ' addr=\\K[^:]+'",
      expected: /^client-0$/,
    },
    'the master and its replicas': {
      run: "/client/master; redis-cli -h $(/client/master) info replication | grep -oP 'ip=\\K[^,]+'",
      expected: /^redis-0\nredis-1\nredis-2$/,
    },
  },
  async failOver(app) {
    await app.without(await app.withPodNames(await app.exec('/client/master')), () => app.untilWritesSucceed())
  },
}
