# In the style of apache/kafka, without any setting.
services:
  kafka:
    image: cordwood:kafka
