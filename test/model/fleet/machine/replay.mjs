// A man in the middle, who sends a proof again that it has seen.
import { send } from './requests.mjs'

export const replayer = async () => ({
  replay: async (host, dpop) => await send(`http://${host}:8080/`, { headers: { dpop } }),
})
