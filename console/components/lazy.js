// Loads a component when it is first rendered, which keeps it out of the first page's download.
import { signal } from '@preact/signals'
import { useEffect, useState } from 'preact/hooks'
import { html } from '../app/html.js'
import { t } from '../app/i18n.js'

/**
 * @template {object} Props
 * @param {() => Promise<(props: Props) => Content>} load
 * @param {(props: Props) => Content} [placeholder] is shown while the component loads
 * @returns {(props: Props) => Content}
 */
export function lazy(load, placeholder) {
  const loaded = signal(/** @type {((props: Props) => Content) | undefined} */ (undefined))
  return (props) => {
    const [hasFailed, setHasFailed] = useState(false)
    useEffect(() => {
      load().then(
        (component) => (loaded.value = component),
        () => setHasFailed(true),
      )
    }, [])
    if (loaded.value) return html`<${loaded.value} ...${props} />`
    return hasFailed ? html`<span class="error-text">${t('part.not.loaded')}</span>` : placeholder?.(props)
  }
}
