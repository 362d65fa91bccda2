//! The calls that manage business calendars.

use pb::calendar_service_client::CalendarServiceClient;
use raftsman_connection::MESSAGE_BYTES_MAX;
use raftsman_protocol::pb;

use super::{CallChannel, ClientError, JobClient};

fn calendars(via: CallChannel) -> CalendarServiceClient<CallChannel> {
    CalendarServiceClient::new(via).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl JobClient {
    /// Lists the calendars, without their days.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] if the request times out.
    pub async fn list_calendars(&self) -> Result<Vec<pb::Calendar>, ClientError> {
        let request = pb::ListCalendarsRequest::default();
        let response = self.read(request, async |via, request| calendars(via).list_calendars(request).await);
        Ok(response.await?.calendars)
    }

    /// Returns a calendar with its days.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the calendar does not exist.
    pub async fn get_calendar(&self, name: &str) -> Result<pb::Calendar, ClientError> {
        let request = pb::GetCalendarRequest { name: name.into(), ..Default::default() };
        let response = self.read(request, async |via, request| calendars(via).get_calendar(request).await);
        Ok(response.await?.calendar.unwrap_or_default())
    }

    /// Returns each day of a month such as `2026-10`, with the runs that the calendar's jobs have on it.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the calendar does not exist or the month is invalid.
    pub async fn get_calendar_month(
        &self,
        name: &str,
        month: &str,
    ) -> Result<pb::GetCalendarMonthResponse, ClientError> {
        let request =
            pb::GetCalendarMonthRequest { name: name.into(), month: month.into(), ..Default::default() };
        self.read(request, async |via, request| calendars(via).get_calendar_month(request).await).await
    }

    /// Creates or replaces a calendar, and returns whether it changed. The client sets the request's `idempotency`. It
    /// requires the operator role and a token without a scope.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the days are invalid, or the revision differs from the expected one.
    pub async fn set_calendar(&self, request: pb::SetCalendarRequest) -> Result<bool, ClientError> {
        let call = |via, idempotency| {
            let request = pb::SetCalendarRequest { idempotency, ..request.clone() };
            async move { calendars(via).set_calendar(request).await }
        };
        Ok(self.mutate(call).await?.changed)
    }

    /// Deletes a calendar.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the calendar does not exist, or an active job uses it.
    pub async fn delete_calendar(&self, name: &str) -> Result<(), ClientError> {
        let call = |via, idempotency| {
            let request = pb::DeleteCalendarRequest { name: name.into(), idempotency, ..Default::default() };
            async move { calendars(via).delete_calendar(request).await }
        };
        self.mutate(call).await.map(drop)
    }
}
