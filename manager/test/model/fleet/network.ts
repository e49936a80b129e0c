import type { Machine, Packet, Process } from './machine.ts'

interface Side {
  readonly machine: Machine
  readonly process: Process
}

interface Connection {
  readonly id: string
  readonly client: Side
  readonly server: Side
  /** An answer is what the server sends at one time. Only answers during a fault are counted. */
  answers: number
  answeredAt: number
  isSilenced: boolean
  ends: number
}

const LATENCY_MS = 1

/** Carries the packets between the machines. */
export class Network {
  readonly #connections = new Map<string, Connection>()
  readonly #now: () => number
  readonly #find: (host: string) => Machine | undefined

  constructor(now: () => number, find: (host: string) => Machine | undefined) {
    this.#now = now
    this.#find = find
  }

  #deliver({ process }: Side, packet: Packet, from = ''): void {
    process.inbox.push({ at: this.#now() + LATENCY_MS, input: { kind: 'packet', packet, from } })
  }

  #reset({ id, client, server }: Connection): void {
    this.#connections.delete(id)
    for (const side of [client, server]) this.#deliver(side, { connection: id, type: 'reset' })
  }

  #open(client: Side, packet: Packet): void {
    const id = packet.connection
    const machine = this.#find(packet.host ?? '')
    if (!machine?.process || client.machine.allowedPorts?.includes(packet.port ?? 0) === false) {
      this.#deliver(client, { connection: id, type: 'reset' })
      return
    }
    const server = { machine, process: machine.process }
    this.#connections.set(id, { id, client, server, answers: 0, answeredAt: 0, isSilenced: false, ends: 0 })
    this.#deliver(server, packet, client.machine.address)
  }

  #isLost(connection: Connection, { type }: Packet): boolean {
    const loss = connection.client.machine.lostAnswers
    if (connection.isSilenced) return true
    if (loss === null || type !== 'data') return false
    if (connection.answeredAt !== this.#now()) connection.answers += 1
    connection.answeredAt = this.#now()
    if (connection.answers < loss.from) return false
    if (loss.isSilent) connection.isSilenced = true
    else this.#reset(connection)
    return true
  }

  send(sender: Side, packet: Packet): void {
    const connection = this.#connections.get(packet.connection)
    if (packet.type === 'connect') this.#open(sender, packet)
    if (connection === undefined) return
    const isAnswer = sender.process !== connection.client.process
    if (isAnswer && this.#isLost(connection, packet)) return
    this.#deliver(isAnswer ? connection.client : connection.server, packet)
    if (packet.type === 'end') connection.ends += 1
    if (packet.type === 'reset' || connection.ends === 2) this.#connections.delete(connection.id)
  }

  /** Resets the connections of a machine, or only those that lose their answers. */
  resetAll(machine: Machine, which: 'all' | 'silenced' = 'all'): void {
    for (const connection of this.#connections.values()) {
      const isOwn = connection.client.machine === machine || connection.server.machine === machine
      if (isOwn && (which === 'all' || connection.isSilenced)) this.#reset(connection)
    }
  }
}
