import type { OutputWriter } from '../output/output-store.ts'
import { deliverAndStart } from '../tasks/deliver-and-start.ts'
import { handlerNameOf } from '../tasks/handlers/handler-registry.ts'

const WITHHELD_ERROR =
  'the handler failed: its node holds a sealed secret, so the error stays there; see the events of that node'
const WITHHELD_OUTPUT = 'leastwise: the node holds a sealed secret, so the output of its functions stays there\n'

function guardOutput(writer: OutputWriter, holdsSealedValue: () => boolean): OutputWriter {
  let isExplained = false
  return {
    ...writer,
    write: (stream, bytes) => {
      if (!holdsSealedValue()) writer.write(stream, bytes)
      else if (!isExplained) {
        isExplained = true
        writer.write('stderr', Buffer.from(WITHHELD_OUTPUT))
      }
    },
  }
}

/**
 * Returns a function that starts tasks. Each function of a node can use the node's granted values. So on a node with a
 * sealed one, a function's error and the output of its programs stay at the node. Its result is passed on.
 *
 * @param holdsSealedValue - Asked at each output and at the end, because a function may read the first value itself.
 */
export const createGuardedStart =
  (holdsSealedValue: () => boolean): typeof deliverAndStart =>
  async (task, options, inputs) => {
    if (handlerNameOf(task) === null) return await deliverAndStart(task, options, inputs)
    const openOutput = (): OutputWriter => guardOutput(inputs.openOutput(), holdsSealedValue)
    const launched = await deliverAndStart(task, options, { ...inputs, openOutput })
    const exited = launched.exited.then((exit) => {
      if (exit.isThrown !== true || !holdsSealedValue()) return exit
      const message = launched.printer.mask(exit.message, 'error')
      options.announce({ event: 'message-withheld', taskId: task.id, message })
      return { ...exit, message: WITHHELD_ERROR }
    })
    return { ...launched, exited }
  }
