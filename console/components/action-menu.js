// A button that reveals further actions.
import { useEffect, useRef, useState } from 'preact/hooks'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'
import { Icon } from './common.js'

/** The actions stay mounted while they are hidden, because they track their requests. @param {{children: Content}} props */
export function ActionMenu({ children }) {
  const [isOpen, setOpen] = useState(false)
  const menu = useRef(/** @type {HTMLElement | null} */ (null))
  useEffect(() => {
    const closeIfOutside = (/** @type {Event} */ { target }) =>
      menu.current?.contains(/** @type {Node} */ (target)) || setOpen(false)
    const events = ['pointerdown', 'focusin']
    for (const name of events) document.addEventListener(name, closeIfOutside)
    return () => {
      for (const name of events) document.removeEventListener(name, closeIfOutside)
    }
  }, [])
  // An action's dialog returns the focus to the element that had it, which must still be visible.
  const close = () => {
    setOpen(false)
    menu.current?.querySelector('button')?.focus()
  }
  return html`<div class="action-menu" ref=${menu} onKeyDown=${(/** @type {KeyboardEvent} */ { key }) => key === 'Escape' && close()}>
    <button type="button" aria-expanded=${isOpen ? 'true' : 'false'} onClick=${() => setOpen(!isOpen)}>
      <${Icon} name="more" />${t('more.actions')}
    </button>
    <div role="group" aria-label=${t('more.actions')} hidden=${!isOpen} onClickCapture=${close}>${children}</div>
  </div>`
}
