// The health check. It passes if the manager of this container is unlocked, and reaches its log.
import { connectManager } from 'leastwise/operator'

async function readState() {
  const manager = await connectManager({ directory: process.env.LEASTWISE_DATA })
  const { state, conditions = [] } = await manager.status()
  return conditions.find(({ kind }) => kind === 'log-unreachable')?.kind ?? state
}

const result = await readState().catch((error) => error.code ?? error.message)
console.log(result)
process.exit(result === 'ready' ? 0 : 1)
