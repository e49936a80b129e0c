import type { Content } from './html/markup.ts'
import type { ConsoleManager } from './ports.ts'

/** The inputs of a view. */
export interface ViewContext {
  readonly manager: ConsoleManager
  /** The link from this page to the root of the console, without a final slash. */
  readonly base: string
  readonly query: URLSearchParams
  /** The current time, in epoch milliseconds. */
  readonly now: number
}

/** The part of a page that differs from the other pages. */
export interface View {
  readonly title: string
  /** The line below the title. */
  readonly summary?: Content
  readonly content: Content
}
