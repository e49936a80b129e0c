// Stands for the controllers and the kubelet. It creates the pods of a deployment at the API server, runs each admitted
// pod on Docker, and waits for its readiness probe.
//
//   node run-deployment.mjs NAMESPACE NAME
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

const [namespace, name] = process.argv.slice(2)
const DOCKER = '/usr/bin/docker'
const CA_FILE = '/etc/ssl/private/ca.pem'

const docker = (...args) => execFileSync(DOCKER, args, { encoding: 'utf8' }).trim()
const kubectl = (args, body) =>
  JSON.parse(execFileSync('kubectl', ['-n', namespace, '-o', 'json', ...args], { input: JSON.stringify(body) }))

function filesOf(pod, { secret, projected }) {
  if (secret)
    return Object.entries(kubectl(['get', 'secret', secret.secretName]).data).map(([key, text]) => [key, atob(text)])
  return projected.sources.flatMap(({ serviceAccountToken: token, configMap }) => {
    if (!token) return configMap ? [['ca.crt', readFileSync(CA_FILE)]] : []
    const flags = ['--bound-object-kind=Pod', `--bound-object-name=${pod.metadata.name}`]
    flags.push(`--duration=${token.expirationSeconds}s`, ...(token.audience ? [`--audience=${token.audience}`] : []))
    // In a pod with `fsGroup`, a token does not get the volume's default mode.
    return [[token.path, kubectl(['create', 'token', pod.spec.serviceAccountName, ...flags]).status.token, 0o600]]
  })
}

/** As with a kubelet, a volume belongs to root and to `fsGroup`, and its files are behind the link `..data`. */
function writeVolume(pod, volumeName) {
  const volume = pod.spec.volumes.find((each) => each.name === volumeName)
  const directory = `/run/pods/${pod.metadata.name}/${volumeName}`
  mkdirSync(directory, { recursive: true })
  chownSync(directory, 0, pod.spec.securityContext.fsGroup)
  chmodSync(directory, 0o3777)
  if (volume.emptyDir) return directory
  const version = '..2026_01_01_00_00_00.1'
  mkdirSync(`${directory}/${version}`)
  symlinkSync(version, `${directory}/..data`)
  for (const [file, content, mode = (volume.secret ?? volume.projected).defaultMode] of filesOf(pod, volume)) {
    writeFileSync(`${directory}/..data/${file}`, content, { mode: mode | 0o440 })
    symlinkSync(`..data/${file}`, `${directory}/${file}`)
  }
  return directory
}

/** The name of a Service resolves to the pods that it selects. */
const serviceHosts = kubectl(['get', 'services', '--all-namespaces']).items.flatMap(({ metadata, spec }) => {
  if (!spec.selector) return []
  const filters = Object.entries(spec.selector).map(([key, value]) => `--filter=label=${key}=${value}`)
  return (docker('ps', '-q', ...filters).match(/\w+/g) ?? []).map(
    (id) =>
      `${metadata.name}.${metadata.namespace}.svc:${docker('inspect', '-f', '{{.NetworkSettings.IPAddress}}', id)}`,
  )
})
const hosts = ['db.example:10.0.0.20', 'kubernetes.default.svc.cluster.local:10.0.0.1', ...serviceHosts]

function startPod(pod) {
  const { metadata, spec } = pod
  const [{ image, command = [], args = [], env, volumeMounts, securityContext }] = spec.containers
  const flags = {
    name: metadata.name,
    hostname: metadata.name,
    label: Object.entries(metadata.labels).map((pair) => pair.join('=')),
    user: `${spec.securityContext.runAsUser}:${spec.securityContext.runAsGroup}`,
    'read-only': securityContext.readOnlyRootFilesystem,
    'cap-drop': securityContext.capabilities.drop,
    'security-opt': `no-new-privileges:${!securityContext.allowPrivilegeEscalation}`,
    'add-host': hosts,
    env: env.map((each) => `${each.name}=${each.value}`),
    volume: volumeMounts.map(
      (each) => `${writeVolume(pod, each.name)}:${each.mountPath}:${each.readOnly ? 'ro' : 'rw'}`,
    ),
    entrypoint: command.slice(0, 1),
  }
  const words = Object.entries(flags).flatMap(([flag, values]) => [values].flat().map((value) => `--${flag}=${value}`))
  docker('run', '--detach', '--no-healthcheck', ...words, image, ...command.slice(1), ...args)
}

const { replicas, template } = kubectl(['get', 'deployment', name]).spec
const names = Array.from({ length: replicas }, (_, index) => `${name}-${index}`)
for (const pod of names) {
  const metadata = { ...template.metadata, name: pod }
  startPod(kubectl(['create', '-f', '-'], { apiVersion: 'v1', kind: 'Pod', metadata, spec: template.spec }))
}
const probe = template.spec.containers[0].readinessProbe?.exec.command
for (const pod of probe ? names : []) {
  while (spawnSync(DOCKER, ['exec', pod, ...probe]).status !== 0) {
    if (docker('inspect', '-f', '{{.State.Running}}', pod) !== 'true') throw new Error(docker('logs', pod))
    await pause(500)
  }
}
