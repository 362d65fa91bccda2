// Splits terminal output into styled pieces of text. Only SGR sequences, which set colours and emphasis, have an effect. All other escape
// sequences and control characters are dropped.

/** Matches a control sequence, a control string such as a window title, any other escape sequence, or a single control character. */
const ESCAPE =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern exists to find control characters
  /(?:\x1b\[|\x9b)([0-?]*)[ -/]*([@-~]?)|\x1b[\]PX^_][^\x07\x1b\x9c\n]*|\x1b[ -/]*[0-~]?|[\x00-\x08\x0b-\x1f\x7f-\x9f]/g

/** The eight basic colours. The style sheet gives each a readable value in both themes, so bright variants share them. */
const COLOURS = ['grey', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', 'plain']
/** @type {Record<number, string>} */
const EMPHASIS_ON = { 1: 'bold', 2: 'dim', 3: 'italic', 4: 'underline', 7: 'inverse', 9: 'strike' }
/** @type {Record<number, string[]>} */
const EMPHASIS_OFF = {
  22: ['bold', 'dim'],
  23: ['italic'],
  24: ['underline'],
  27: ['inverse'],
  29: ['strike'],
  39: ['text'],
  49: ['back'],
}

/** Returns the pieces of a text, each with its CSS classes. @param {string} output @returns {{text: string, classes: string}[]} */
export function styledPieces(output) {
  // A progress bar redraws its line after a carriage return. Each version gets a line of its own.
  const text = output.replace(/\r+(?=[^\r\n])/g, '\n')
  /** The active class of each attribute. @type {Map<string, string>} */
  const style = new Map()
  /** @type {{text: string, classes: string}[]} */
  const pieces = []
  let start = 0
  const flush = (/** @type {number} */ end) =>
    end > start && pieces.push({ text: text.slice(start, end), classes: [...style.values()].join(' ') })
  for (const { 0: sequence, 1: parameters, 2: command, index } of text.matchAll(ESCAPE)) {
    flush(index)
    start = index + sequence.length
    if (command === 'm' && /^[\d;:]*$/.test(parameters)) applySgr(style, parameters.split(';'))
  }
  flush(text.length)
  return pieces
}

/** Returns a text without its escape sequences. */
export const plainText = (output = '') =>
  styledPieces(output)
    .map(({ text }) => text)
    .join('')

/** @param {Map<string, string>} style @param {string[]} parameters */
function applySgr(style, parameters) {
  for (let at = 0; at < parameters.length; at += 1) {
    const [code, ...subparameters] = parameters[at].split(':').map(Number)
    const setColour = (/** @type {string} */ layer, /** @type {string | undefined} */ colour) =>
      colour && style.set(layer, `ansi-${layer}-${colour}`)
    if (code === 0) style.clear()
    else if (code === 4 && subparameters[0] === 0) style.delete('underline')
    else if (code in EMPHASIS_ON) style.set(EMPHASIS_ON[code], `ansi-${EMPHASIS_ON[code]}`)
    else if (code in EMPHASIS_OFF) for (const name of EMPHASIS_OFF[code]) style.delete(name)
    else if (code === 38 || code === 48 || code === 58) {
      const values = subparameters.length
        ? subparameters
        : parameters.slice(at + 1, at + (parameters[at + 1] === '5' ? 3 : 5)).map(Number)
      if (!subparameters.length) at += values.length
      // 58 sets the colour of the underline, which is not shown.
      if (code !== 58)
        setColour(
          code === 38 ? 'text' : 'back',
          values[0] === 5 ? paletteColour(values[1]) : nearestColour(values.slice(1).slice(-3)),
        )
    } else if ([3, 9].includes(Math.floor(code / 10))) setColour('text', COLOURS[code % 10])
    else if ([4, 10].includes(Math.floor(code / 10))) setColour('back', COLOURS[code % 10])
  }
}

/** Returns the basic colour for an entry of the 256-colour palette. @param {number} index */
function paletteColour(index) {
  if (index < 16) return COLOURS[index % 8]
  if (index >= 232) return 'grey'
  return nearestColour([36, 6, 1].map((step) => (Math.floor((index - 16) / step) % 6) * 51))
}

/** Returns the basic colour with the nearest hue. An arbitrary colour could be unreadable in one of the themes. @param {number[]} rgb */
function nearestColour(rgb) {
  const [low, high] = [Math.min(...rgb), Math.max(...rgb)]
  if (rgb.length < 3 || Number.isNaN(high)) return undefined
  if (high - low < 32) return high > 192 ? 'plain' : 'grey'
  return COLOURS[rgb.reduce((bits, part, at) => bits | (part > (low + high) / 2 ? 1 << at : 0), 0)]
}
