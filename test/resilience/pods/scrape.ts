/**
 * Scrapes pods as Prometheus does: finds them in the Kubernetes API, and calls their IPs on keep-alive connections.
 */
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { call } from './clients.ts'
import { HANG_MS, type Path } from './protocol.ts'

interface Pod {
  metadata: { name: string; deletionTimestamp?: string }
  status: { podIP: string; conditions?: { type: string; status: string }[] }
}

const ofAccount = (file: string) => readFileSync(`/var/run/secrets/kubernetes.io/serviceaccount/${file}`, 'utf8')

const isReady = ({ metadata, status }: Pod) =>
  !metadata.deletionTimestamp && status.conditions?.find(({ type }) => type === 'Ready')?.status === 'True'

async function listPods(namespace: string): Promise<Pod[]> {
  const url = `https://${process.env.KUBERNETES_SERVICE_HOST}/api/v1/namespaces/${namespace}/pods?resourceVersion=0`
  const headers = { authorization: `Bearer ${ofAccount('token')}` }
  const options = { ca: ofAccount('ca.crt'), headers, signal: AbortSignal.timeout(HANG_MS) }
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    get(url, options, resolve).on('error', reject),
  )
  return JSON.parse(await text(response)).items ?? []
}

/** Calls every ready pod of the namespace `path.host`. @returns the pods that responded */
export async function scrape(path: Path): Promise<string> {
  const pods = (await listPods(path.host)).filter(isReady)
  if (pods.length === 0) throw new Error(`found no ready pod in ${path.host}`)
  const calls = pods.map(({ metadata, status }) =>
    call({ ...path, host: status.podIP }, 'GET').catch((error) => Promise.reject(`${metadata.name}: ${error}`)),
  )
  return (await Promise.all(calls)).join()
}
