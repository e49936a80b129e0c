/**
 * The label in a node's description that holds its {@link EngineReport}. The report has a label of its own, because the
 * names of a node's functions can fill the label of its abilities.
 */
export const ENGINE_REPORT_LABEL = 'leastwise.engine'

/** What a worker says about its container engine. */
export interface EngineReport {
  /** Whether the engine has stopped answering. */
  readonly isDown: boolean
  /** The services that have a volume on this worker. */
  readonly volumes: readonly string[]
  /** The ids of the tasks whose health check fails. */
  readonly unhealthy: readonly string[]
  /** The ids of the tasks that count as running although their check fails, because it may be for another command. */
  readonly neverHealthy: readonly string[]
  /** The services that publish a port on this worker. */
  readonly ports: readonly string[]
  /** The services with a port that another container or program holds. */
  readonly takenPorts: readonly string[]
  /** The existing volumes of each service, as `SERVICE:ID.ID`. */
  readonly volumeIds?: readonly string[]
}

const ENGINE_UP_WORD = 'engine-up'
const ENGINE_DOWN_WORD = 'engine-down'
/** The lists of a report, the most important first. */
const LIST_NAMES = ['volumes', 'unhealthy', 'ports', 'takenPorts', 'neverHealthy', 'volumeIds'] as const
/** The size of a label. A longer report loses its last words. */
const MAX_REPORT_CHARS = 4096

/** Formats a report as words, such as `engine-down volumes=db ports=db ports=web`. */
export function formatEngineReport(report: EngineReport): string {
  const words = LIST_NAMES.flatMap((list) => (report[list] ?? []).map((item) => `${list}=${item}`).sort())
  let chars = 0
  return [report.isDown ? ENGINE_DOWN_WORD : ENGINE_UP_WORD, ...new Set(words)]
    .filter((word) => (chars += word.length + 1) <= MAX_REPORT_CHARS)
    .join(' ')
}

/** Reads a report from words, and skips unknown words. Returns null if the words hold no report. */
export function parseEngineReport(words: readonly string[]): EngineReport | null {
  const read = (list: (typeof LIST_NAMES)[number]): readonly string[] =>
    words.flatMap((word) => (word.startsWith(`${list}=`) ? word.slice(list.length + 1) : []))
  const isDown = words.includes(ENGINE_DOWN_WORD)
  if (!isDown && !words.includes(ENGINE_UP_WORD)) return null
  return {
    isDown,
    volumes: read('volumes'),
    unhealthy: read('unhealthy'),
    neverHealthy: read('neverHealthy'),
    ports: read('ports'),
    takenPorts: read('takenPorts'),
    volumeIds: read('volumeIds'),
  }
}

/** Returns an item of the list `volumeIds`. */
export const formatVolumeIds = (service: string, ids: readonly string[]): string => `${service}:${ids.join('.')}`

/** Returns the ids of the volumes that a worker has for a service now; null if the report does not say. */
export function volumeIdsOf(report: EngineReport | undefined, service: string): readonly string[] | null {
  const ids = report?.volumeIds?.find((item) => item.startsWith(`${service}:`))?.slice(service.length + 1)
  return ids === undefined ? null : ids.split('.').filter((id) => /^[\da-f]{12}$/.test(id))
}
