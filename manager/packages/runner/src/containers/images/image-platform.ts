import { readdir } from 'node:fs/promises'
import { ClusterError } from '@leastwise/contract'
import { type EngineApi, getNestedField, shortenEngineMessage } from '../engine/engine-api.ts'

/** The 32-bit platform that a 64-bit machine usually runs too. */
const NARROWER_PLATFORMS: ReadonlyMap<string, string> = new Map([
  ['linux/amd64', 'linux/386'],
  ['linux/arm64', 'linux/arm'],
])

export const formatPlatform = (os: unknown, architecture: unknown): string | null =>
  typeof os === 'string' && typeof architecture === 'string' && os !== '' && architecture !== ''
    ? shortenEngineMessage(`${os}/${architecture}`)
    : null

const hasEmulator = async (): Promise<boolean> =>
  (await readdir('/proc/sys/fs/binfmt_misc').catch(() => [])).some((name) => /^(?:qemu|rosetta)/.test(name))

/** @throws ClusterError `CONTAINER_REFUSED` if the engine's machine cannot run an image of this platform. */
export async function checkPlatform(api: EngineApi, platform: string, signal: AbortSignal): Promise<void> {
  const { body } = await api.call({ method: 'GET', path: '/version', signal })
  const own = formatPlatform(getNestedField(body, 'Os'), getNestedField(body, 'Arch'))
  if (own === null || platform === own || platform === NARROWER_PLATFORMS.get(own) || (await hasEmulator())) return
  throw new ClusterError(
    'CONTAINER_REFUSED',
    `the image is for the platform ${platform}, and this machine is ${own}; build the image for ${own}`,
  )
}
