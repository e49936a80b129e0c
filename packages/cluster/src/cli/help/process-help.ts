/** A command that the manager of this machine is not asked for: it runs by itself. */
export interface ProcessHelp {
  readonly name: string
  readonly usage: string
  readonly summary: string
  /** Each option with its value, and what it means. */
  readonly options: readonly (readonly [option: string, meaning: string])[]
}
