import { copySettings } from '@leastwise/base'

/** These options have settings beside a function or a port, so a plain copy would leave them shared. */
const NESTED = ['join', 'trust', 'identity', 'containers']
const PORTS = ['store', 'log', 'anchor']

/** Copies the options of a call that opens a manager, a node or a client. Call it before the first `await`. */
export function copyOpenOptions<Options>(given: Options): Options {
  const options = copySettings(given, [...NESTED, ...PORTS])
  if (options === given) return options
  const fields = options as Record<string, unknown>
  for (const name of NESTED)
    if (fields[name] !== undefined) Reflect.set(fields, name, copySettings(fields[name], ['managers']))
  return options
}
