-- MySQL dump 10.13  Distrib 9.6.0, for Linux (x86_64)
--
-- Host: localhost    Database: lts
-- ------------------------------------------------------
-- Server version	9.6.0

/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!50503 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;
/*!40103 SET TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
/*!40111 SET @OLD_SQL_NOTES=@@SQL_NOTES, SQL_NOTES=0 */;

--
-- Table structure for table `lts_cron_job_queue`
--

DROP TABLE IF EXISTS `lts_cron_job_queue`;
/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!50503 SET character_set_client = utf8mb4 */;
CREATE TABLE `lts_cron_job_queue` (
  `id` bigint unsigned NOT NULL AUTO_INCREMENT COMMENT 'ID,与业务无关的',
  `job_id` varchar(32) DEFAULT NULL COMMENT '作业ID,程序生成的',
  `job_type` varchar(32) DEFAULT NULL,
  `priority` int DEFAULT NULL COMMENT '优先级,(数值越大,优先级越低)',
  `retry_times` int DEFAULT '0',
  `max_retry_times` int DEFAULT '0',
  `task_id` varchar(64) DEFAULT NULL,
  `real_task_id` varchar(64) DEFAULT NULL,
  `gmt_created` bigint DEFAULT NULL,
  `gmt_modified` bigint DEFAULT NULL,
  `submit_node_group` varchar(64) DEFAULT NULL,
  `task_tracker_node_group` varchar(64) DEFAULT NULL,
  `ext_params` text COMMENT '用户参数 JSON',
  `internal_ext_params` text,
  `is_running` tinyint(1) DEFAULT NULL,
  `task_tracker_identity` varchar(64) DEFAULT NULL,
  `need_feedback` tinyint DEFAULT NULL,
  `cron_expression` varchar(128) DEFAULT NULL,
  `trigger_time` bigint DEFAULT NULL,
  `repeat_count` int DEFAULT '0',
  `repeated_count` int DEFAULT '0',
  `repeat_interval` bigint DEFAULT '0',
  `rely_on_prev_cycle` tinyint DEFAULT NULL,
  `last_generate_trigger_time` bigint DEFAULT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `idx_job_id` (`job_id`),
  UNIQUE KEY `idx_taskId_taskTrackerNodeGroup` (`task_id`,`task_tracker_node_group`)
) ENGINE=InnoDB AUTO_INCREMENT=8 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci COMMENT='Cron任务';
/*!40101 SET character_set_client = @saved_cs_client */;

--
-- Dumping data for table `lts_cron_job_queue`
--

LOCK TABLES `lts_cron_job_queue` WRITE;
/*!40000 ALTER TABLE `lts_cron_job_queue` DISABLE KEYS */;
INSERT INTO `lts_cron_job_queue` VALUES (1,'4759ab4c9e536278816991f3c6c2240d','CRON',50,0,5,'close_unpaid_orders','close_unpaid_orders',1785289734892,1785346695161,'web_client','trade','{\"owner\":\"finance\",\"region\":\"cn-north\"}',NULL,0,NULL,0,'0 0/5 * * * ?',NULL,0,0,NULL,1,NULL),(2,'0d4c305097556d1e2d5fcc7a11071d19','CRON',100,0,3,'settle_merchants','settle_merchants',1774027088090,1774048124433,'web_client','trade','{\"owner\":\"ops\",\"region\":\"cn-north\"}',NULL,0,NULL,0,'0 30 1 * * ?',NULL,0,0,NULL,1,NULL),(3,'6a119044090a6a5a78d9cb23ba133380','CRON',100,0,3,'weekly_sales','weekly_sales',1774357746842,1774394353914,'web_client','report','{\"owner\":\"finance\",\"region\":\"cn-north\"}',NULL,0,NULL,0,'0 0 6 ? * MON',NULL,0,0,NULL,1,NULL),(4,'ef567bbc601495f54c9d6adf25fc8f8a','CRON',100,0,5,'workdays','workdays',1772841813105,1772872950491,'web_client','trade','{\"owner\":\"ops\",\"region\":\"cn-north\"}',NULL,0,NULL,0,'0 0 9 ? * MON-FRI',NULL,0,0,NULL,1,NULL),(5,'dd6bbc937a383ee5cd3995671466dff8','CRON',100,0,0,'订单对账','订单对账',1780893419965,1780894507695,'下单','trade','{\"城市\":\"北京\",\"备注\":\"含\\\"引号\\\"与\\n换行\"}',NULL,0,NULL,0,'0 0 4 * * ?',NULL,0,0,NULL,1,NULL),(6,'0ce9e7811e8e6c2af2225cef849bb089','CRON',100,0,0,'import_feeds','import_feeds',1775405161062,1775448062990,'web_client','sync','{}',NULL,0,NULL,0,'0 0/10 * * * ?',NULL,0,0,NULL,0,1795158600000),(7,'02036e1cbbeacdc8e8bb5b3c01b44f75','CRON',100,0,0,'params_with_numbers','params_with_numbers',1780326070817,1780380408578,'web_client','trade','{\"limit\":500,\"dry\":false,\"ids\":[1,2],\"none\":null}',NULL,0,NULL,0,'0 25 3 * * ?',NULL,0,0,NULL,1,NULL);
/*!40000 ALTER TABLE `lts_cron_job_queue` ENABLE KEYS */;
UNLOCK TABLES;
/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;

/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;
/*!40101 SET CHARACTER_SET_RESULTS=@OLD_CHARACTER_SET_RESULTS */;
/*!40101 SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION */;
/*!40111 SET SQL_NOTES=@OLD_SQL_NOTES */;

-- Dump completed
