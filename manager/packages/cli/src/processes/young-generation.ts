import { PerformanceObserver } from 'node:perf_hooks'

/**
 * The young generation stops growing when a semi-space has this capacity. V8 doubles the capacity, so the final capacity
 * is 8 MB. The check runs in the event loop, so a long synchronous calculation can cause a higher capacity.
 */
const ENOUGH_YOUNG_BYTES = 6 * 2 ** 20

const USER_SETTING_PATTERN = /semi[-_]space/

/**
 * Keeps V8's young generation small. Each new connection leaves objects that survive, and V8 reacts by growing the young
 * generation, up to 64 MB. The regular heartbeats then keep it from shrinking.
 *
 * V8 reads `--max-semi-space-size` only before a program starts, so this function switches the growth off and on. It
 * does nothing if the user has set a size. Only the command may call it, because the setting applies to the whole
 * process.
 */
export function limitYoungGeneration(): void {
  if (USER_SETTING_PATTERN.test([...process.execArgv, process.env['NODE_OPTIONS']].join(' '))) return
  const { getHeapSpaceStatistics, setFlagsFromString } = process.getBuiltinModule('node:v8')
  let mayGrow = true
  new PerformanceObserver(() => {
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
    // `space_size` is not the capacity. It counts only the pages that V8 has committed at this moment.
    const hasRoom = young === undefined || young.space_used_size + young.space_available_size < ENOUGH_YOUNG_BYTES
    if (hasRoom !== mayGrow) setFlagsFromString(`--semi-space-growth-factor=${hasRoom ? 2 : 1}`)
    mayGrow = hasRoom
  }).observe({ type: 'gc' })
}
