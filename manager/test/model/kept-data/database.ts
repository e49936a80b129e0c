import { posix } from 'node:path'
import { expect } from 'vitest'
import { imageOf, NAME, startCluster } from '../../manager/services/container-bed.ts'
import type { MockContainer, MockEngine } from '../../support/mock-engine.ts'

const DATA_PATH = '/var/lib/db/data'
/** The `VOLUME` of each image, in which it keeps its rows. */
const IMAGES = { first: DATA_PATH, second: DATA_PATH, moved: '/var/lib/other' } as const
export type Image = keyof typeof IMAGES
const IMAGE_NAMES = Object.keys(IMAGES) as readonly Image[]

export const tagOf = (image: string): string => `${NAME}:${image}`

/** The rows of a volume by directory. The rows go with the volume's labels, which stand for the volume itself. */
type Disks = WeakMap<object, Map<string, number[]>>

/** Returns the rows at a `VOLUME` of a container; null if the engine gives that path an anonymous volume. */
function openRows(disks: Disks, engine: MockEngine, { config }: MockContainer, path: string): number[] | null {
  const { Mounts = [], Binds = [] } = config.HostConfig as {
    readonly Mounts?: readonly { readonly Source: string; readonly Target?: string }[]
    readonly Binds?: readonly string[]
  }
  const bound = Binds.find((bind) => bind.endsWith(`:${path}`))?.split(':')[0]
  const source =
    bound === undefined ? Mounts.find(({ Target }) => Target === path)?.Source : posix.relative('/volumes', bound)
  const [name = '', ...directory] = source?.split('/') ?? []
  if (!engine.volumes.has(name)) return null
  const volume = engine.volumes.get(name) ?? {}
  engine.volumes.set(name, volume)
  const disk = disks.get(volume) ?? new Map<string, number[]>()
  const rows = disk.get(directory.join('/')) ?? []
  disks.set(volume, disk.set(directory.join('/'), rows))
  return rows
}

/**
 * A service with one copy, and two workers that each offer it a volume at `keptPath`. Each copy writes a row when it
 * starts. `check` has the laws.
 */
export async function startDatabase(keptPath: string) {
  const cluster = await startCluster()
  const options = { volumes: [`db=${keptPath}`] }
  const disks: Disks = new WeakMap()
  const broken: string[] = []
  const model = {
    /** The image that the operator has given last, among those that work. */
    image: 'first' as Image,
    /** The rows that were written since the operator has last forgotten a volume. */
    rows: 0,
  }
  const onStart = (engine: MockEngine) => (container: MockContainer) => {
    const image = IMAGE_NAMES.find((one) => imageOf(one) === container.config.Image) ?? 'first'
    const rows = openRows(disks, engine, container, IMAGES[image])
    if (image !== model.image) broken.push(`the image ${image} has started in place of ${model.image}`)
    if (cluster.running().length > 1) broken.push('two copies run')
    if (rows === null) broken.push('a copy keeps its rows in an anonymous volume')
    else if (rows.length !== model.rows) broken.push(`a copy has found ${rows.length} of ${model.rows} rows`)
    model.rows = rows?.push(model.rows) ?? 0
  }
  for (const image of IMAGE_NAMES) cluster.push(image, image)
  const workers = [await cluster.addWorker(options), await cluster.addWorker(options)]
  for (const { engine } of workers) {
    engine.onStart = onStart(engine)
    for (const image of IMAGE_NAMES) engine.images.set(imageOf(image), { Volumes: { [IMAGES[image]]: {} } })
  }
  return {
    cluster,
    model,
    options,
    /** Gives the service the definition of the model, with changes. */
    apply: async (changes: Parameters<typeof cluster.apply>[0] = {}) =>
      await cluster.apply({ image: tagOf(model.image), ...changes }),
    /** The worker with the running copy. */
    home: () => workers.find(({ engine }) => [...engine.containers.values()].some(({ isRunning }) => isRunning))!,
    /** Kept data is never deleted, and each copy has started with all rows and with the operator's image. */
    check: (): void => {
      const requests = workers.flatMap(({ engine }) => engine.requests)
      const deletions = requests.filter((one) => /^(?:DELETE \/volumes|POST \/volumes\/prune)/.test(one))
      expect([...broken, ...deletions], 'broken laws').toEqual([])
    },
  }
}

export type Database = Awaited<ReturnType<typeof startDatabase>>
