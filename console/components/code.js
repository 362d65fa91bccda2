// A block of preformatted text, and the button that copies it.
import { useRef } from 'preact/hooks'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { Icon } from './common.js'

/** @param {{text: string}} props */
export const Code = ({ text }) => html`<div class="code"><pre tabindex="0">${text}</pre><${Copy} text=${text} /></div>`

/** @param {{text: string}} props */
export function Copy({ text }) {
  const button = useRef(/** @type {HTMLButtonElement | null} */ (null))
  const copy = async () => {
    // The Clipboard API is available only over HTTPS and on loopback addresses.
    if (navigator.clipboard) await navigator.clipboard.writeText(text)
    else {
      const field = document.body.appendChild(document.createElement('textarea'))
      field.value = text
      field.select()
      document.execCommand('copy')
      field.remove()
    }
    button.current?.classList.add('done')
    setTimeout(() => button.current?.classList.remove('done'), 1200)
  }
  return html`<button type="button" ref=${button} class="ghost copy" onClick=${copy} aria-label=${t('copy')} title=${t('copy')}>
    <${Icon} name="copy" />
  </button>`
}
