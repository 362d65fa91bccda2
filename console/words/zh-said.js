// What the API says in English, in Chinese: by what it is about, and by a word of the API. Tests of the server know if one is missing.
/** @type {Record<string, string>} */
export default {
  'wait.NOT_DUE': '{until} 到期', 'wait.RETRY': '将于 {until} 重试', 'wait.NEXT_INSTANT': '下一个时刻是 {until}', 'wait.PLANNING': '正在计算后续时刻',
  'wait.SUSPENDED': '任务已暂停，恢复后继续', 'wait.GROUP_PAUSED': '节点组 {group} 已暂停（{held}）', 'wait.NO_TASKTRACKER': '节点组 {group} 没有在线的 TaskTracker',
  'wait.KIND_NOT_TAKEN': '节点组 {group} 没有接受类别 {kind} 的 TaskTracker', 'wait.DRAINED': '节点组 {group} 中能执行它的 TaskTracker 都已停止派发', 'wait.SLOTS_BUSY': '节点组 {group} 的 {slots} 个槽位中有 {busy} 个正忙，{ready} 个运行待执行',

  'alarm.no_tasktracker': '{value} 个运行待执行，但没有在线的 TaskTracker', 'alarm.backlog_age': '最久的待执行运行已等待 {value}', 'alarm.backlog_count': '{value} 个运行待执行', 'alarm.failure_ratio': '最近结束的运行中有 {value} 失败',
  'alarm.dead_run': '{value} 个运行已耗尽重试或收回次数', 'alarm.cron_lateness': '有运行到期已 {value}，仍未开始', 'alarm.tasktracker_offline': 'TaskTracker 失去响应已 {value}', 'alarm.jobtracker_down': 'JobTracker 没有响应主节点已 {value}',
  'alarm.clock_skew': '时钟与多数节点相差 {value}', 'alarm.no_leader': '没有已知的主节点已 {value}', 'alarm.disk_low': '磁盘仅剩 {value}，不再接受新任务', 'alarm.open_files': '打开的文件和连接已达上限的 {value}',
  'alarm.memory': '占用内存 {value}', 'alarm.feedback_backlog': '待发送的反馈已达上限的 {value}', 'alarm.token_expiry': '令牌即将过期或已过期', 'alarm.open_ports': '其他机器可以不经验证访问此 JobTracker',

  'limit.reclaims_max': '运行被收回超过此次数后不再重试', 'limit.request_window': '请求编号的保留时间', 'limit.finished_kept': '已结束运行的保留时间', 'limit.finished_runs_max': '每个节点组保留的已结束运行数',
  'limit.dead_kept': '未处理的重试耗尽的运行不受已结束运行保留限制的时长', 'limit.dead_runs_max': '每个节点组中不受已结束运行保留限制的未处理重试耗尽的运行数',
  'limit.offline_kept': '离线 TaskTracker 的显示时间', 'limit.client_kept': '未使用的客户端会话的保留时间', 'limit.biz_log_bytes_max': '一次执行的业务日志字节数；超出部分只计数，不保存',
  'limit.feedback_max': '每组 JobClient 等待的反馈数和死信数；超出部分丢弃', 'limit.feedback_kept': '反馈的保留时间', 'limit.feedback_tries_max': '处理失败多少次后反馈成为死信', 'limit.job_log_kept': '任务日志的保留时间',
  'limit.job_log_bytes_max': '任务日志的总大小；先删除最早的', 'limit.node_events_kept': '节点上下线记录的保留时间', 'limit.node_events_max': '节点上下线记录的数量；先删除最早的', 'limit.stats_kept': '监控数据的保留时间',
  'limit.stats_rows_max': '监控数据的行数：每个节点组、TaskTracker 和 JobTracker 每分钟一行', 'limit.audit_kept': '审计记录的保留时间', 'limit.audit_max': '审计记录的数量；先删除最早的',
  'limit.group_submits_max': '每个节点组每秒可提交的任务数；0 表示不限', 'limit.token_submits_max': '每个令牌每秒可提交的任务数；0 表示不限', 'limit.group_waiting_max': '节点组中等待的运行达到此数后不再接受新任务；0 表示不限',

  // Before what a line of the job log says besides.
  'line.succeeded': '成功', 'line.failed': '失败', 'line.dead': '重试耗尽', 'line.cancelled': '已取消',
  'line.the TaskTracker was silent for too long': 'TaskTracker 长时间没有响应', 'line.the TaskTracker left without a result': 'TaskTracker 已离开，没有结果', 'line.the TaskTracker\'s process started anew': 'TaskTracker 进程已重新启动',
  'line.the TaskTracker does not know the execution': 'TaskTracker 不知道此次执行', 'line.it did not stop after its run timeout': '超过执行时限后没有停止', 'line.its TaskTracker interrupted it and gave it back': 'TaskTracker 中断并退回了它',
  'line.its TaskTracker sent the result again': 'TaskTracker 再次发送了结果', 'line.a result of an older execution came late and changed nothing': '较早一次执行的结果迟到，没有影响',

  'error.INVALID_ARGUMENT': '请求有误', 'error.PAGE_TOKEN_INVALID': '分页已失效，请从第一页重新开始', 'error.REQUEST_TOO_LARGE': '请求过大', 'error.PATH_UNKNOWN': '没有此路径', 'error.METHOD_NOT_ALLOWED': '此路径不支持该方法',
  'error.MEDIA_TYPE_UNSUPPORTED': '只接受 JSON', 'error.UNSUPPORTED': '此 JobTracker 的版本不支持该操作', 'error.UNAUTHENTICATED': '需要有效的令牌', 'error.PERMISSION_DENIED': '令牌没有此权限', 'error.JOB_NOT_FOUND': '没有此任务，或已过保留期',
  'error.RUN_NOT_FOUND': '没有此运行，或已过保留期', 'error.NODE_NOT_FOUND': '没有此 JobTracker，或它没有响应', 'error.GROUP_NOT_FOUND': '没有此节点组', 'error.GROUP_IN_USE': '节点组仍有任务、保留的运行或在线的 TaskTracker',
  'error.JOB_EXISTS': '节点组中已有此任务 ID', 'error.REVISION_CONFLICT': '任务已被他人修改，请重新打开', 'error.TOO_MANY_RUNS': '此任务同时进行的运行过多', 'error.IDEMPOTENCY_MISMATCH': '此请求编号已用于另一个请求',
  'error.SEQUENCE_FORGOTTEN': '不再记得此请求的结果，请先查看任务', 'error.CLIENT_UNKNOWN': '客户端会话已失效', 'error.SESSION_UNKNOWN': 'TaskTracker 会话已失效', 'error.STREAM_REPLACED': '此 TaskTracker 已有新的连接',
  'error.TASKTRACKER_UNKNOWN': '节点组中没有此 TaskTracker', 'error.TASKTRACKER_OFFLINE': 'TaskTracker 不在线', 'error.IDENTITY_IN_USE': '此标识正被另一个 TaskTracker 使用', 'error.NOT_LEADER': '被询问的 JobTracker 不是主节点，请重试',
  'error.NO_LEADER': '目前没有主节点，请重试', 'error.NOT_INITIALIZED': '此 JobTracker 尚未加入集群', 'error.NO_JOBTRACKER': '无法连接任何 JobTracker', 'error.SHUTTING_DOWN': '此 JobTracker 正在停止，请重试',
  'error.DEADLINE_EXCEEDED': '没有及时得到答复；操作可能已经执行', 'error.OUTCOME_UNKNOWN': '主节点刚刚更换；操作可能已经执行', 'error.BUSY': '集群或节点组繁忙，请稍后重试', 'error.DISK_LOW': '某个 JobTracker 的磁盘空间不足',
  'error.SUBMIT_LIMITED': '提交过快', 'error.FAIL_STORE_FULL': '没有 JobTracker 响应，本地存储已满', 'error.MEMBERSHIP_BUSY': '正在进行另一项成员变更', 'error.NODE_BEHIND': '某个 JobTracker 尚未跟上', 'error.MAJORITY_AT_RISK': '此变更会使集群失去多数',
  'error.INTERNAL': 'Raftsman 内部错误',
}
